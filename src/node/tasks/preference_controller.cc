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
      watch.due = may ? std::max(now.mono + kPatience, watch.not_before) : kNever;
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
