#include "node/store/listed_volumes.h"

#include <algorithm>
#include <utility>

#include "engine/host.h"
#include "engine/plan.h"
#include "failover/policy.h"
#include "state/daily_labels.h"

namespace kith {
namespace {

/// The volumes of a one-off end with its container.
bool may_list(const ServiceSpec& spec) {
  return placed_by_slot(spec) && !spec.labels.contains(kOneOffLabel);
}

/// The slot's task, if its anonymous volumes differ from the list and may replace it.
const TaskRecord* unlisted_task(const ServiceDoc& doc, uint32_t slot, const Catalog& catalog,
                                const Work& work) {
  const TaskRecord* task = sole_task(doc, slot, catalog, work);
  const auto same = [](const auto& listed, const auto& mounted) {
    return listed.first == mounted.first && listed.second.name == mounted.second;
  };
  if (task == nullptr || std::ranges::equal(listed_volumes(doc, slot), task->anonymous_names, same))
    return nullptr;
  // A set keeps its items while it changes hands.
  using enum CopySet::Phase;
  const CopySet* set = work.storage().copy_set_of(task->slot);
  const bool steady =
      set == nullptr || set->phase == kUnclaimed ||
      (set->host == task->node && (set->phase == kServing || set->phase == kCopying));
  return steady && may_list(doc.spec) ? task : nullptr;
}

ListedVolume newly_listed(const std::string& name, const Catalog& catalog) {
  ListedVolume out{name};
  for (const auto& [node, doc] : catalog.copies())
    if (const PublishedCopy* record = doc->find({StorageItem::Kind::kVolume, name}))
      out.void_until = std::max(out.void_until, record->copy.rank.generation);
  return out;
}

void list_volumes(ServiceDoc& doc, uint32_t slot, const Catalog& catalog, const Work& work) {
  const TaskRecord* task = unlisted_task(doc, slot, catalog, work);
  if (task == nullptr) return;
  ListedVolumes before = listed_volumes(doc, slot);
  doc.storage.anonymous.erase(slot);
  for (const auto& [path, name] : task->anonymous_names)
    doc.storage.anonymous[slot][path] =
        before[path].name == name ? before[path] : newly_listed(name, catalog);
}

/// The user has said so, or could not let the slot run for a move.
bool does_without_volumes(const ServiceDoc& doc, const SlotKey& slot, const Catalog& catalog) {
  std::vector<const TaskRecord*> records;
  for (const TaskIndex::Entry& entry : catalog.tasks_by_slot()->of(slot))
    records.push_back(entry.record.get());
  return chosen_failover(doc.spec) == Failover::kEager || is_scheduled(doc.spec) ||
         finished(doc, slot, doc.generation, records);
}

/// The host on which a move would leave the anonymous volumes of a slot that does not run. None if
/// that host has failed, and the slot goes on without them anyway.
NodeId stranded_on(const ServiceDoc& doc, uint32_t index, const NodeId& to, const Catalog& catalog,
                   const Work& work) {
  const SlotKey slot{doc.name, index, {}};
  const NodeId host = work.volume_hosts().last_use(slot).node;
  const auto node = find_node(work.view(), host);
  const bool failed = !node || (work.hidden(host) && !work.nodes()[*node].expected);
  if (host.none() || host == to || (failed && !work.volume_hosts().written(doc.name))) return {};
  if (does_without_volumes(doc, slot, catalog)) return {};
  const ServiceStorage* storage = work.storage().find(doc.name);
  const bool located = is_pinned(doc.spec) || (storage != nullptr && storage->sent);
  const bool carried = work.storage().copy_set_of(slot) != nullptr ||
                       (located && !listed_volumes(doc, index).empty());
  return carried || sole_task(doc, index, catalog, work) != nullptr ? NodeId{} : host;
}

std::vector<SlotKey> group_or_slot(const SlotKey& slot, const Work& work) {
  std::vector<SlotKey> group = work.storage().group_of(slot);
  if (group.empty()) group.push_back(slot);
  return group;
}

}  // namespace

const TaskRecord* sole_task(const ServiceDoc& doc, uint32_t slot, const Catalog& catalog,
                            const Work& work) {
  const TaskRecord* found = nullptr;
  for (const TaskIndex::Entry& entry : catalog.tasks_by_slot()->of({doc.name, slot, {}})) {
    const TaskRecord& task = *entry.record;
    if (task.service_id != doc.id || task.state != TaskState::kRunning || !present(task) ||
        work.hidden(task.node))
      continue;
    if (std::exchange(found, &task) != nullptr) return nullptr;
  }
  return found;
}

std::optional<ServiceDoc> relisted(const ServiceDoc& doc, const Catalog& catalog, const Work& work,
                                   const NodeId& self) {
  if (work.storage().find(doc.name) == nullptr || !placed_by_slot(doc.spec)) return std::nullopt;
  std::optional<ServiceDoc> out;
  for (uint32_t slot = 1; slot <= doc.spec.replicas; ++slot) {
    const CopySet* set = work.storage().copy_set_of({doc.name, slot, {}});
    if ((set == nullptr || set->since.empty()) && !doc.storage.anonymous.contains(slot)) continue;
    const TaskRecord* task = unlisted_task(doc, slot, catalog, work);
    if (task == nullptr) continue;
    // As with homes, the first such slot's node writes all of them.
    if (!out && task->node != self) break;
    list_volumes(out ? *out : out.emplace(doc), slot, catalog, work);
  }
  return out;
}

std::vector<ServiceDoc> listed_for_move(const SlotKey& slot, const Catalog& catalog,
                                        const Work& work) {
  std::vector<ServiceDoc> out;
  for (const SlotKey& member : group_or_slot(slot, work)) {
    const auto service = catalog.services().find(member.service);
    const uint32_t index = std::max(member.index, 1U);
    if (service == catalog.services().end() ||
        unlisted_task(*service->second, index, catalog, work) == nullptr)
      continue;
    const auto known = std::ranges::find(out, member.service, &ServiceDoc::name);
    list_volumes(known != out.end() ? *known : out.emplace_back(*service->second), index, catalog,
                 work);
  }
  return out;
}

Status check_volumes_follow(const SlotKey& slot, const NodeId& to, const Catalog& catalog,
                            const Work& work) {
  for (const SlotKey& member : group_or_slot(slot, work)) {
    const auto service = catalog.services().find(member.service);
    if (service == catalog.services().end()) continue;
    const uint32_t index = std::max(member.index, 1U);
    if (const NodeId host = stranded_on(*service->second, index, to, catalog, work); !host.none())
      return fail(ErrorCode::kConflict,
                  SlotKey{member.service, index, {}}.text() +
                      " does not run, so its anonymous volumes on " + catalog.name_of(host) +
                      " cannot be copied. Let it run there first, or add --no-copy to start on "
                      "whatever " +
                      catalog.name_of(to) + " has, or empty if it has nothing");
  }
  return {};
}

bool has_volumes_to_carry(const SlotKey& slot, const NodeId& to, const Catalog& catalog,
                          const Work& work) {
  const auto service = catalog.services().find(slot.service);
  if (service == catalog.services().end()) return false;
  if (!check_volumes_follow(slot, to, catalog, work)) return true;
  const TaskRecord* task = sole_task(*service->second, slot.index, catalog, work);
  return task != nullptr && task->node != to && !task->anonymous_names.empty() &&
         may_list(service->second->spec);
}

void list_expected_volumes(ServiceDoc& doc, const Catalog& catalog, const Work& work) {
  if (!may_list(doc.spec)) return;
  for (uint32_t slot = 1; slot <= doc.spec.replicas; ++slot) {
    list_volumes(doc, slot, catalog, work);
    for (const MountSpec& mount : doc.spec.mounts) {
      if (mount.type != "volume" || !mount.source.empty() || !mount.target.starts_with('/') ||
          !volume_options(mount.driver, mount.driver_options).empty() ||
          mount.target.size() >= kMaxAnonymousPath ||
          listed_volumes(doc, slot).size() >= kMaxAnonymousNames)
        continue;
      const std::string name = SlotKey{doc.name, slot, {}}.text() + ":" + mount.target;
      doc.storage.anonymous[slot].try_emplace(mount.target, ListedVolume{name});
    }
  }
}

void keep_host_while_stopped(ServiceDoc& doc, const ServiceDoc& before, const Catalog& catalog,
                             const Work& work) {
  if (!doc.spec.labels.contains(kStoppedLabel) || doc.spec.replicas != 0 ||
      before.spec.replicas != 1)
    return;
  const TaskRecord* task = sole_task(doc, 1, catalog, work);
  if (task == nullptr || task->anonymous_names.empty() || !may_list(doc.spec)) return;
  list_volumes(doc, 1, catalog, work);
  if (is_pinned(doc.spec) || work.storage().copy_set_of(task->slot) != nullptr) return;
  doc.homes[1] = task->node;
  ++doc.storage.moves[1];
}

void drop_unused_lists(ServiceDoc& doc, const Catalog& catalog, const Work& work) {
  const ServiceStorage* storage = work.storage().find(doc.name);
  std::erase_if(doc.storage.anonymous, [&](const auto& list) {
    const uint32_t slot = list.first;
    if (doc.spec.replicas == 0) return false;
    if (slot > doc.spec.replicas || !placed_by_slot(doc.spec)) return true;
    return work.storage().copy_set_of({doc.name, slot, {}}) == nullptr && storage != nullptr &&
           !storage->sent && sole_task(doc, slot, catalog, work) != nullptr;
  });
}

}  // namespace kith
