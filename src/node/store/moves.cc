#include "node/store/moves.h"

#include <algorithm>

#include "engine/plan.h"
#include "failover/terms.h"
#include "node/store/homes.h"
#include "node/store/storage_view.h"
#include "node/store/work.h"
#include "placement/eligibility.h"
#include "placement/priority.h"
#include "placement/wishes.h"
#include "state/image_pin.h"
#include "state/listed_images.h"

namespace kith {
namespace {

/// Of the move with data that is bringing the slot to `self`, if there is one.
MoveCause cause_of_transfer(const SlotKey& slot, const NodeId& from, const Catalog& catalog,
                            const Work& work, const NodeId& self) {
  const CopySet* set = work.storage().copy_set_of(slot);
  if (set == nullptr) return MoveCause::kNone;
  for (const auto& [key, move] : catalog.transfers()) {
    if (!set->has(move->slot) || move->from != from || move->to != self || !move->refused.empty() ||
        (!set->transfer && commands_in(move->decisions) != commands_in(set->highest.decisions)))
      continue;
    if (move->for_wish) return MoveCause::kPreferred;
    return move->for_link ? MoveCause::kUnfit : MoveCause::kRequested;
  }
  return MoveCause::kNone;
}

MoveCause cause_of_leaving(const TaskRecord& task, const ServiceDoc& doc, const Catalog& catalog,
                           const Work& work, const NodeId& self) {
  const PlacementView& view = work.view();
  const auto from = find_node(view, task.node);
  const auto to = find_node(view, self);
  if (!from || !to) return MoveCause::kHostDown;
  const NodeView& node = view.nodes[*from];
  if (node.availability == Availability::kDrain || node.liveness == Liveness::kLeft)
    return MoveCause::kDrained;
  const ServiceStorage* storage = work.storage().find(doc.name);
  const bool sent =
      storage != nullptr && storage->sent && work.storage().copy_set_of(task.slot) == nullptr;
  if (work.hidden(node.id) || !node.runs_tasks || !node.ready)
    return sent ? MoveCause::kRequested : MoveCause::kHostDown;
  if (const MoveCause cause = cause_of_transfer(task.slot, node.id, catalog, work, self);
      cause != MoveCause::kNone)
    return cause;
  if (refusal(view, doc, task.slot, node.id) != nullptr) return MoveCause::kFailed;
  const auto home = doc.homes.find(task.slot.index);
  if (work.storage().copy_set_of(task.slot) != nullptr) return MoveCause::kUnfit;
  if (sent || (home != doc.homes.end() && home->second == self)) return MoveCause::kRequested;
  if (!present(task) && !outranked_on(*from, doc, task.slot, view, work.assignment()).empty())
    return MoveCause::kDisplaced;
  if (present(task) || first_unmet(doc.spec.constraints, node)) return MoveCause::kUnfit;
  // A task under a lease has stopped to make way.
  if (const auto unmet = unmet_wishes(view, work.assignment(), doc);
      needs_lease(doc) && !unmet.empty() && unmet[*to] < unmet[*from])
    return unmet[*to].prefer < unmet[*from].prefer ? MoveCause::kPreferred : MoveCause::kApart;
  return MoveCause::kNone;
}

}  // namespace

TaskMove move_here(const SlotKey& slot, MoveCause planned, const Catalog& catalog, const Work& work,
                   const NodeId& self, WallTime now) {
  const auto service = catalog.services().find(slot.service);
  if (service == catalog.services().end()) return {};
  const ServiceDoc& doc = *service->second;
  if (doc.spec.mode != ServiceMode::kReplicated || is_scheduled(doc.spec)) return {};
  std::vector<const TaskRecord*> earlier;
  for (const TaskIndex::Entry& entry : catalog.tasks_by_slot()->of(slot))
    if (entry.record->service_id == doc.id) earlier.push_back(entry.record.get());
  std::ranges::sort(earlier, std::greater{}, [&](const TaskRecord* task) {
    return std::tuple(present(*task) && !work.hidden(task->node), task->term, task->node);
  });
  // The newest may be a duplicate that has stopped, and says nothing about the slot.
  for (const TaskRecord* task : earlier) {
    if (task->node == self) break;
    TaskMove move{planned, catalog.name_of(task->node), now};
    if (planned == MoveCause::kNone) move.cause = cause_of_leaving(*task, doc, catalog, work, self);
    if (move.cause == MoveCause::kNone) continue;
    move.setbacks = setbacks_after(task->moved, move);
    // Their order decides between duplicates, also if this host's clock is behind.
    if (move.cause == MoveCause::kRequested || task->moved.cause == MoveCause::kRequested)
      move.at.ms = std::max(now.ms, task->moved.at.ms + 1);
    return move;
  }
  // Records of tasks are on no disk, so the former host may be known only by its volumes.
  const NodeId former = work.volume_hosts().last_use(slot).node;
  if (planned != MoveCause::kRequested || former.none() || former == self) return {};
  return {planned, catalog.name_of(former), now};
}

bool lacks_image(const ServiceDoc& service, const NodeId& host, const Catalog& catalog) {
  const auto pin = image_pin_of(service.spec_json);
  return pin && !pin->pending() && !lists_image(catalog.info(host), pin->key);
}

PreferredMove preferred_move(const CopySet& set, const Catalog& catalog, const Work& work) {
  const auto prefers = [&](const SlotKey& member) {
    const auto service = catalog.services().find(member.service);
    return service != catalog.services().end() && !service->second->spec.prefer.empty();
  };
  if (std::ranges::none_of(set.members, prefers)) return {};
  PreferredMove move = plan_preferred_move(set, storage_view(catalog, work.nodes()), work.storage(),
                                           work.view(), work.assignment());
  for (const SlotKey& member : set.members)
    if (const auto service = catalog.services().find(member.service);
        !move.to.none() && move.obstacle.empty() && service != catalog.services().end() &&
        lacks_image(*service->second, move.to, catalog))
      move.obstacle = catalog.name_of(move.to) + " has not fetched the image of " + member.service;
  return move;
}

std::string why_unmet(const UnmetWish& wish, const SlotKey& slot, const Catalog& catalog,
                      const Work& work) {
  if (const CopySet* set = work.storage().copy_set_of(slot); set != nullptr && wish.preference)
    if (const PreferredMove move = preferred_move(*set, catalog, work); !move.to.none())
      return move.obstacle.empty() ? "it moves to " + catalog.name_of(move.to) +
                                         " with its data, later if that has failed before"
                                   : move.obstacle;
  if (const auto move = std::ranges::find(work.moves(), slot, &Move::slot);
      move != work.moves().end()) {
    const auto service = catalog.services().find(slot.service);
    if (service != catalog.services().end() && needs_lease(*service->second) &&
        lacks_image(*service->second, move->to, catalog))
      return catalog.name_of(move->to) + " has not fetched its image";
  }
  const ServiceStorage* storage = work.storage().find(slot.service);
  if (storage == nullptr || !storage->lacks.contains(wish.stored_apart)) return wish.why;
  const std::string host = catalog.name_of(wish.stored_apart);
  return "it cannot use " + host + " (" + storage->lacks.at(wish.stored_apart) + ")" +
         (moves_by_home(slot, catalog, work)
              ? ". `kith move " + slot.text() + " " + host + "` moves it with its data"
              : "");
}

}  // namespace kith
