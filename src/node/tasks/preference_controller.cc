#include "node/tasks/preference_controller.h"

#include <algorithm>
#include <utility>

#include "failover/policy.h"
#include "node/edits/edit_operations.h"
#include "node/edits/edit_queue.h"
#include "node/store/moves.h"
#include "node/store/replica.h"
#include "node/store/work.h"

namespace kith {
namespace {

/// What is left of the time that the set stays here after a setback. The preferred host may have
/// been up all along, and only have lost a disk or a link.
Duration stay_left(const CopySet& set, const Context& ctx, WallTime now) {
  Duration left{};
  for (const SlotKey& member : set.members) {
    const TaskRecord* task = running_task(ctx.catalog, member.service, ctx.self());
    if (task == nullptr || task->moved.setbacks == 0) continue;
    const auto stayed =
        std::chrono::milliseconds(std::clamp<int64_t>(now.ms - task->moved.at.ms, 0, INT32_MAX));
    left = std::max(left, stable_wait(task->moved.setbacks) - stayed);
  }
  return left;
}

}  // namespace

void PreferenceController::reconcile(Now now) {
  auto before = std::exchange(watches_, {});
  for (const CopySet& set : ctx_.work.storage().copy_sets) {
    if (set.primary != ctx_.self()) continue;
    const PreferredMove move = preferred_move(set, ctx_.catalog, ctx_.work);
    if (move.to.none()) continue;
    Watch& watch = watches_[set.slot()] = before[set.slot()];
    const bool may = move.obstacle.empty() && ctx_.life.synced && !ctx_.life.leaving &&
                     quorum_of(ctx_.work.nodes()) != Quorum::kMinority;
    const NodeId to = may ? move.to : NodeId{};
    if (std::exchange(watch.to, to) != to)
      watch.due = may ? std::max(now.mono + std::max(kPatience, stay_left(set, ctx_, now.wall)),
                                 watch.not_before)
                      : kNever;
  }
}

void PreferenceController::advance(Now now) {
  for (auto& [slot, watch] : watches_) {
    if (now.mono < watch.due) continue;
    watch.due = now.mono + kPatience;
    const CopySet* set = ctx_.work.storage().copy_set_of(slot);
    if (set == nullptr ||
        !stored_operations(ctx_.catalog, ctx_.store.docs(), ctx_.work, ctx_.self(), now.wall)
             .check(Activity::kMove, set->policy.project))
      continue;
    watch.due = watch.not_before = now.mono + stable_wait(watch.attempts++);
    (void)ctx_.edits.submit(MoveSlot{.slot = slot, .to = watch.to, .for_wish = true});
  }
}

Instant PreferenceController::next_deadline() const {
  Instant next = kNever;
  for (const auto& [slot, watch] : watches_) next = std::min(next, watch.due);
  return next;
}

}  // namespace kith
