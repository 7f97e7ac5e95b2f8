#include "projects/operations/stack_data.h"

#include <algorithm>

#include "failover/storage_groups.h"
#include "failover/storage_hosts.h"
#include "projects/places.h"
#include "projects/service_view.h"
#include "snapshots/definitions.h"

namespace kith {
namespace {

std::vector<StorageItem> written_items(const StorageNeeds& needs) {
  std::vector<StorageItem> out;
  for (const auto* list : {&needs.items, &needs.of_hosts})
    for (const StorageNeed& need : *list)
      if (need.writes && !need.system) out.push_back(need.item);
  return out;
}

bool has_anonymous_volume(const ServiceDoc& doc, const ClusterView& view) {
  return !doc.storage.anonymous.empty() ||
         std::ranges::any_of(tasks_of(doc, view.tasks), [&](const TaskRecord& task) {
           return task.service_id == doc.id && task.exclusive_volumes;
         });
}

/// A stopped stack does not fail over, so a standby has to start it. One that is cut off must not:
/// its edits could later bring the old images back to migrated data.
NodeId updating_host(const CopySet& set, const ClusterView& view) {
  const auto is_member = [](const NodeEntry& node) {
    return node.view.liveness != Liveness::kLeft;
  };
  const auto is_up = [&](const NodeEntry& node) { return view.reaches(node.view.id); };
  if (view.reaches(set.primary) || !set.fails_over() ||
      2 * std::ranges::count_if(view.nodes, is_up) <= std::ranges::count_if(view.nodes, is_member))
    return set.primary;
  for (const auto& [standby, state] : set.record.standbys)
    if (view.reaches(standby)) return standby;
  return set.primary;
}

}  // namespace

std::vector<const ServiceEntry*> updated_services(const Project& project,
                                                  const std::string& member) {
  std::vector<const ServiceEntry*> out = project.services;
  if (project.name == kClusterProject)
    std::erase_if(out, [&](const ServiceEntry* one) { return one->doc.name != member; });
  return out;
}

StackData stack_data(const Project& project, const std::string& member, const ClusterView& view) {
  StackData out;
  if (!view.placement) return out;
  const StorageView& storage = view.placement->storage;
  const StorageHosts hosts(storage);
  const Project own{project.name, updated_services(project, member)};
  std::set<const CopySet*> sets;  // null stands for data that none has
  std::set<StorageItem>& written = out.written;
  for (const Place& place : places_of(own, view, view.self)) {
    const ServiceDoc& doc = own.service(place.name)->doc;
    const CopySet* set = view.placement->plan.copy_set_of(place.slot);
    bool has_data = has_anonymous_volume(doc, view);
    for (const auto& [path, name] : place.anonymous)
      written.insert({StorageItem::Kind::kVolume, name});
    if (has_data) sets.insert(place.spread ? nullptr : set);
    for (const MountSpec& mount : doc.spec.mounts)
      if (!mount.read_only && shared_volume(mount.driver, mount.driver_options))
        has_data = true, out.beyond_undo = "it writes to a network share";
    for (const StorageView::Service& service : storage.services)
      for (const StorageItem& item :
           service.doc->id == doc.id ? written_items(*service.needs) : std::vector<StorageItem>{}) {
        has_data = true;
        written.insert(item);
        if (hosts.shared(service, item)) out.beyond_undo = "it writes to a network share";
        const auto copies = [&](const CopySet& one) { return covers(one.items, item); };
        // Its owner has excluded what the set of a protected stack lacks.
        if (const auto at = std::ranges::find_if(view.copy_sets(), copies);
            at != view.copy_sets().end())
          sets.insert(&*at);
        else if (project.set == nullptr || place.spread)
          sets.insert(nullptr);
      }
    if (image_request_of(doc.spec_json).value_or(ImageRequest{}).always)
      out.beyond_undo = doc.name + " takes its newest image at each start";
    out.any = out.any || has_data;
    if (has_data && out.host.none()) out.host = place.host;
  }
  for (const StorageView::Service& other : storage.services)
    for (const StorageItem& item : written_items(*other.needs))
      if (written.contains(item) && own.service(other.doc->name) == nullptr)
        out.beyond_undo = other.doc->name + " writes to the same data";
  if (project.name == kClusterProject)
    out.beyond_undo = "it is in no stack, and such services are only restored together";
  if (sets.size() == 1) out.set = *sets.begin();
  if (out.set != nullptr && !out.set->primary.none()) out.host = updating_host(*out.set, view);
  return out;
}

}  // namespace kith
