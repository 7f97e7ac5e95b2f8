#include "node/projects/lost_link_controller.h"

#include <algorithm>
#include <utility>

#include "failover/homecoming.h"
#include "failover/policy.h"
#include "node/edits/edit_operations.h"
#include "node/edits/edit_queue.h"
#include "node/store/replica.h"
#include "node/store/storage_view.h"
#include "node/store/work.h"
#include "state/ingress.h"

namespace kith {

/// A set may be on a host that never had the link, if the routing mesh brings its clients there or
/// a user has chosen that host.
bool LostLinkController::has_to_leave(const CopySet& set, bool had_link) const {
  if (!ctx_.life.synced || ctx_.life.leaving || set.phase != CopySet::Phase::kServing ||
      quorum_of(ctx_.work.nodes()) == Quorum::kMinority)
    return false;
  bool runs = false;
  bool needs_link = false;
  for (const SlotKey& member : set.members) {
    const auto service = ctx_.catalog.services().find(member.service);
    if (service == ctx_.catalog.services().end() ||
        running_task(ctx_.catalog, member.service, ctx_.self()) == nullptr)
      continue;
    const ServiceSpec& spec = service->second->spec;
    runs = true;
    needs_link = needs_link || (!spec.floating.empty() && has_local_ports(spec));
  }
  const auto copies = ctx_.catalog.copies().find(ctx_.self());
  const auto chose_this_host = [&](const auto& move) {
    return set.has(move.second->slot) && copies != ctx_.catalog.copies().end() &&
           chose_unlinked_host(set, *move.second, *copies->second);
  };
  return runs && (had_link ||
                  (needs_link && std::ranges::none_of(ctx_.catalog.transfers(), chose_this_host)));
}

void LostLinkController::reconcile(Now now) {
  auto before = std::exchange(watches_, {});
  for (const CopySet& set : ctx_.work.storage().copy_sets) {
    if (set.primary != ctx_.self()) continue;
    Watch& watch = watches_[set.slot()] = before[set.slot()];
    const bool linked = !set.unlinked.contains(ctx_.self());
    watch.had_link = watch.had_link || linked;
    const Refuge refuge = linked || !has_to_leave(set, watch.had_link)
                              ? Refuge{}
                              : find_refuge(set, storage_view(ctx_.catalog, ctx_.work.nodes()));
    if (watch.refuge != refuge.host || watch.leaves != refuge.leaves)
      watch = {watch.had_link, refuge.host, refuge.leaves,
               refuge.host.none() ? kNever : now.mono + kPatience};
  }
}

void LostLinkController::advance(Now now) {
  for (auto& [slot, watch] : watches_) {
    if (now.mono < watch.due) continue;
    watch.due = now.mono + kPatience;
    const CopySet* set = ctx_.work.storage().copy_set_of(slot);
    if (set == nullptr || !set->unlinked.contains(ctx_.self()) ||
        !stored_operations(ctx_.catalog, ctx_.store.docs(), ctx_.work, ctx_.self(), now.wall)
             .check(Activity::kMove, set->policy.project))
      continue;
    const std::string to = ctx_.catalog.name_of(watch.refuge);
    const std::string address = set->unlinked.at(ctx_.self()).text();
    ctx_.events.note("cluster", "link_lost", {}, slot.text(),
                     ctx_.setup.name + " has no working link in the subnet of " + address +
                         ", so what runs at that address is moving to " + to,
                     now, {{"node", to}, {"address", address}});
    (void)ctx_.edits.submit(
        MoveSlot{.slot = slot, .to = watch.refuge, .for_link = true, .leaves = watch.leaves});
  }
}

Instant LostLinkController::next_deadline() const {
  Instant next = kNever;
  for (const auto& [slot, watch] : watches_) next = std::min(next, watch.due);
  return next;
}

}  // namespace kith
