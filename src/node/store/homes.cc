#include "node/store/homes.h"

#include <algorithm>
#include <functional>
#include <set>
#include <utility>

#include "engine/plan.h"
#include "engine/rollout.h"
#include "node/store/listed_volumes.h"
#include "node/store/storage_draft.h"
#include "placement/assign.h"
#include "state/protection.h"

namespace kith {
namespace {

bool has_homes(const ServiceDoc& doc) {
  return doc.spec.failover == Failover::kPinned && doc.spec.mode == ServiceMode::kReplicated;
}

bool lacks_homes(const ServiceDoc& doc) {
  if (!has_homes(doc)) return false;
  for (uint32_t index = 1; index <= doc.spec.replicas; ++index)
    if (!doc.homes.contains(index)) return true;
  return false;
}

/// What a slot's data lies under is made by its first start, not by its first placement.
bool runs_on(const NodeId& node, const ServiceDoc& doc, std::span<const TaskIndex::Entry> tasks) {
  return std::any_of(tasks.begin(), tasks.end(), [&](const TaskIndex::Entry& task) {
    return task.record->node == node && task.record->service_id == doc.id &&
           task.record->state == TaskState::kRunning && present(*task.record);
  });
}

/// Not one that is not known: after a restore it is still to join, and has the data.
bool removed(const NodeId& node, const DocStore& docs) {
  return docs.removed(roster_key(node));
}

/// Slots that run and have no home on record, or another, each with its node.
std::map<uint32_t, NodeId> unwritten_homes(const ServiceDoc& doc, const Catalog& catalog,
                                           const Work& work) {
  std::map<uint32_t, NodeId> out;
  const auto service = work.assignment().services.find(doc.name);
  if (service == work.assignment().services.end()) return out;
  for (const SlotTarget& slot : service->second.slots) {
    const auto written = doc.homes.find(slot.slot.index);
    if (!slot.seated || (written != doc.homes.end() && written->second == slot.target)) continue;
    if (runs_on(slot.target, doc, catalog.tasks_by_slot()->of(slot.slot)))
      out[slot.slot.index] = slot.target;
  }
  if (!out.empty() && may_go_back(doc, catalog)) out.clear();
  return out;
}

/// The slots that were to start here, have not begun to, and cannot.
std::vector<uint32_t> stuck_here(const ServiceDoc& doc, const Catalog& catalog, const Work& work,
                                 const NodeId& self) {
  std::vector<uint32_t> out;
  const ServiceStorage* storage = work.storage().find(doc.name);
  const RolloutDoc* known = catalog.rollout_of(doc);
  if (storage == nullptr ||
      (known != nullptr && known->failed.size() != 0 && may_go_back(doc, catalog)))
    return out;
  for (const auto& [index, slot] : storage->slots) {
    const SlotKey key{doc.name, index, {}};
    const auto written = doc.storage.tentative.find(index);
    if (slot.choices.empty() || written == doc.storage.tentative.end() || written->second != self)
      continue;
    const SlotTarget* target = work.assignment().find(key);
    const auto begun = [&](const TaskIndex::Entry& task) {
      return task.record->node == self && task.record->state <= TaskState::kRunning;
    };
    if (target != nullptr && (target->target.none() || target->all_refused) &&
        std::ranges::none_of(catalog.tasks_by_slot()->of(key), begun))
      out.push_back(index);
  }
  return out;
}

/// A slot that is scaled away keeps its home, and would come back apart from a group that has
/// moved.
std::vector<SlotKey> group_if_scaled_up(const SlotKey& slot, const Catalog& catalog,
                                        const Work& work) {
  std::vector<ServiceDoc> scaled;
  for (const auto& [name, needs] : catalog.storage_needs()) {
    const ServiceDoc& doc = *catalog.services().at(name);
    if (has_homes(doc) && !doc.homes.empty() && doc.homes.rbegin()->first > doc.spec.replicas)
      scaled.emplace_back(doc).spec.replicas = doc.homes.rbegin()->first;
  }
  if (scaled.empty()) return {};
  return StorageDraft(catalog, work, std::move(scaled)).plan().group_of(slot);
}

}  // namespace

bool may_go_back(const ServiceDoc& doc, const Catalog& catalog) {
  return doc.spec.update.on_failure == FailureAction::kRollback && !doc.rolled_back &&
         !rollout_over(doc, catalog.rollout_of(doc), {});
}

void settle_homes(ServiceDoc& doc, const Catalog& catalog, const Work& work,
                  const PlannedHomes* planned) {
  // The first service of a project may have nothing that leads it to the data of the others.
  if (doc.spec.labels.contains(kProtectedLabel) && planned != nullptr &&
      planned->contains(doc.name) && !planned->at(doc.name).empty())
    doc.storage.origin = planned->at(doc.name).begin()->second;
  if (!has_homes(doc)) return;
  // What has run since keeps its home for good.
  const ServiceStorage* storage = work.storage().find(doc.name);
  if (const auto before = catalog.services().find(doc.name);
      storage != nullptr && before != catalog.services().end() && before->second->id == doc.id)
    for (const auto& [index, slot] : storage->slots)
      if (!slot.tentative && catalog.roster().contains(slot.home)) {
        doc.homes[index] = slot.home;
        doc.storage.tentative.erase(index);
      }
  if (!lacks_homes(doc)) return;
  if (StorageDraft draft(catalog, work, {doc}); draft.concerns(doc.name)) {
    draft.choose_homes(planned);
    doc = draft.docs().front();
    return;
  }
  PlacementView view = work.view();
  std::erase_if(view.services, [&](const ServiceDoc& other) { return other.name == doc.name; });
  ServiceDoc free = doc;
  free.spec.failover = Failover::kEager;
  view.services.push_back(std::move(free));
  put_in_order(view);
  const Assignment assignment = assign(view);
  for (uint32_t index = 1; index <= doc.spec.replicas; ++index) {
    if (doc.homes.contains(index)) continue;
    const SlotTarget* slot = assignment.find(SlotKey{doc.name, index, {}});
    if (slot != nullptr && !slot->target.none()) doc.homes[index] = slot->target;
  }
}

void drop_lost_homes(ServiceDoc& doc, const DocStore& docs) {
  for (auto* homes : {&doc.homes, &doc.storage.tentative})
    std::erase_if(*homes, [&](const auto& home) { return removed(home.second, docs); });
}

std::optional<ServiceDoc> rehomed(const ServiceDoc& doc, const Catalog& catalog, const Work& work,
                                  const NodeId& self) {
  if (auto listed = relisted(doc, catalog, work, self); listed && !may_go_back(doc, catalog))
    return listed;
  if (!has_homes(doc) || (!lacks_homes(doc) && work.storage().find(doc.name) == nullptr))
    return std::nullopt;
  // The first such slot's node writes all of them, so that not each node writes its own at one
  // time.
  if (const auto homes = unwritten_homes(doc, catalog, work);
      !homes.empty() && homes.begin()->second == self) {
    ServiceDoc out = doc;
    for (const auto& [index, home] : homes) {
      out.homes[index] = home;
      out.storage.tentative.erase(index);
    }
    return out;
  }
  const std::vector<uint32_t> stuck = stuck_here(doc, catalog, work, self);
  if (stuck.empty()) return std::nullopt;
  ServiceDoc out = doc;
  for (const uint32_t index : stuck) {
    out.homes.erase(index);
    out.storage.tentative.erase(index);
  }
  StorageDraft draft(catalog, work, {out});
  draft.choose_homes(nullptr);
  out = doc;
  for (const uint32_t index : stuck)
    if (const auto& chosen = draft.docs().front().homes; chosen.contains(index))
      out.homes[index] = out.storage.tentative[index] = chosen.at(index);
  return out.homes == doc.homes ? std::nullopt : std::optional(std::move(out));
}

std::string homes_to_write(const Catalog& catalog, const Work& work, const NodeId& self) {
  std::set<std::string_view> names;
  for (const SlotTarget* slot : work.mine()) names.insert(slot->slot.service);
  for (const auto& [name, storage] : work.storage().services) names.insert(name);
  for (const std::string_view name : names)
    if (const auto at = catalog.services().find(std::string(name));
        at != catalog.services().end() && rehomed(*at->second, catalog, work, self))
      return at->first;
  return {};
}

std::vector<SlotKey> moved_with(const SlotKey& slot, const Catalog& catalog, const Work& work) {
  std::vector<SlotKey> group = work.storage().group_of(slot);
  for (const SlotKey& member : group_if_scaled_up(slot, catalog, work))
    if (std::ranges::find(group, member) == group.end()) group.push_back(member);
  std::erase_if(
      group, [&](const SlotKey& member) { return !catalog.services().contains(member.service); });
  const auto pinned = [](const SlotKey& member) { return member.index != 0; };
  // Services that are not pinned follow those that are, or else the one that is moved.
  if (std::ranges::none_of(group, pinned)) return {slot};
  std::erase_if(group, std::not_fn(pinned));
  return group;
}

bool moves_by_home(const SlotKey& slot, const Catalog& catalog, const Work& work) {
  const auto service = catalog.services().find(slot.service);
  if (service == catalog.services().end()) return false;
  const ServiceSpec& spec = service->second->spec;
  if (spec.failover == Failover::kPinned || service->second->shared_writer ||
      !work.storage().group_of(slot).empty() || work.storage().copy_set_of(slot) != nullptr)
    return true;
  if (const ServiceStorage* storage = work.storage().find(slot.service);
      storage != nullptr && storage->sent)
    return true;
  const auto needs = catalog.storage_needs().find(slot.service);
  return spec.mode == ServiceMode::kReplicated && spec.replicas == 1 &&
         needs != catalog.storage_needs().end() &&
         std::ranges::any_of(needs->second->items, &StorageNeed::data);
}

}  // namespace kith
