#include "node/projects/homecoming_controller.h"

#include <algorithm>

#include "failover/part_fates.h"
#include "node/edits/edit_operations.h"
#include "node/edits/edit_queue.h"
#include "node/store/replica.h"
#include "node/store/work.h"
#include "projects/hosts/unit_history.h"
#include "state/in_place.h"

namespace kith {
namespace {

/// Whether the projects would stay on another host than the home, if they came there.
bool favours_another(const TransferDoc& move, const NodeId& home) {
  return move.refused.empty() ? move.to != home
                              : !move.chosen.node.none() && move.chosen.node != home;
}

}  // namespace

NodeId HomecomingController::home_of(const CopySet& set) const {
  if (set.primary != ctx_.self() || set.policy.unit->stay) return {};
  for (const NodeView& node : ctx_.work.nodes())
    if (node.name == set.home && node.liveness == Liveness::kAlive && node.runs_tasks &&
        node.availability == Availability::kActive)
      return way_home_obstacle(set, node, copies_of(node.id)).empty() ? node.id : NodeId{};
  return {};
}

const CopiesDoc& HomecomingController::copies_of(const NodeId& node) const {
  static const CopiesDoc kNone{};
  const auto doc = ctx_.catalog.copies().find(node);
  return doc == ctx_.catalog.copies().end() ? kNone : *doc->second;
}

void HomecomingController::reconcile(Now now) {
  const StoragePlan& plan = ctx_.work.storage();
  std::erase_if(guests_, [&](const auto& one) { return plan.copy_set_of(one.first) == nullptr; });
  for (const CopySet& set : plan.copy_sets) {
    if (!set.policy.unit) continue;
    Guest& guest = guests_[set.slot()];
    guest.home = home_of(set);
    guest.unit = set.policy.unit->name;
    const auto move = ctx_.catalog.transfers().find(transfer_key(set.slot()));
    // Otherwise the next failover to that host would count as the owner's move.
    if (move != ctx_.catalog.transfers().end() && favours_another(*move->second, ctx_.self()) &&
        set.primary == ctx_.self() && ctx_.life.synced && set.phase == CopySet::Phase::kServing &&
        now.mono >= guest.ends_move_at && is_home_of(set, ctx_.setup.name)) {
      guest.ends_move_at = now.mono + std::chrono::seconds(3);
      (void)ctx_.edits.submit(EndTransfer{move->second->slot, move->second->decisions,
                                          "the projects have failed over to their home since",
                                          true});
    }
    const auto copies = ctx_.catalog.copies().find(set.primary);
    const bool on_purpose =
        copies != ctx_.catalog.copies().end() &&
        moved_on_purpose(set, move == ctx_.catalog.transfers().end() ? nullptr : move->second.get(),
                         *copies->second);
    guest.timing.update(set, on_purpose, guest.home, now.mono);
    publish(set, guest, now);
  }
}

void HomecomingController::publish(const CopySet& set, Guest& guest, Now now) {
  const auto service = ctx_.catalog.services().find(set.slot().service);
  if (set.primary != ctx_.self() || is_home_of(set, ctx_.setup.name))
    guest.published.reset();
  else if (const std::pair plan(guest.timing.due(), guest.timing.wait());
           ctx_.life.synced && set.phase == CopySet::Phase::kServing &&
           service != ctx_.catalog.services().end() && guest.published != plan) {
    guest.published = plan;
    const auto ms = [](Duration time) { return time / std::chrono::milliseconds(1); };
    ReturnRecord record{service->second->id, ms(plan.second)};
    if (plan.first != kNever) record.due_ms = now.wall.ms + ms(plan.first - now.mono);
    (void)ctx_.edits.submit(
        WriteAction{{ReturnRecord::name(guest.unit), ctx_.self(), to_json(record)}}, [](bool) {});
  }
}

void HomecomingController::advance(Now now) {
  for (auto& [slot, guest] : guests_) {
    if (now.mono < std::max(guest.timing.due(), guest.not_before)) continue;
    if (!stored_operations(ctx_.catalog, ctx_.store.docs(), ctx_.work, ctx_.self(), now.wall)
             .check(Activity::kMove, guest.unit)) {
      guest.not_before = now.mono + Homecoming::kShortestWait;
      continue;
    }
    guest.timing.begun(now.mono);
    const std::string home = ctx_.catalog.name_of(guest.home);
    ctx_.events.note("cluster", "homecoming", {}, slot.text(),
                     "the projects of " + home + " are moving back to it", now, {{"node", home}});
    (void)ctx_.edits.submit(MoveSlot{slot, guest.home});
  }
}

Instant HomecomingController::next_deadline() const {
  Instant next = kNever;
  for (const auto& [slot, guest] : guests_)
    next = std::min(next, std::max(guest.timing.due(), guest.not_before));
  return next;
}

}  // namespace kith
