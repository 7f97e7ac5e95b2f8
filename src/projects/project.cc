#include "projects/project.h"

#include <algorithm>
#include <utility>

#include "failover/policy.h"
#include "projects/operations/drill_record.h"
#include "snapshots/definitions.h"
#include "state/daily_labels.h"

namespace kith {

const NodeEntry* ClusterView::node(const NodeId& id) const {
  const auto at = std::ranges::find(nodes, id, [](const NodeEntry& one) { return one.view.id; });
  return at == nodes.end() ? nullptr : &*at;
}

std::string ClusterView::name_of(const NodeId& id) const {
  const NodeEntry* found = node(id);
  return found != nullptr ? found->view.name : id.none() ? "" : id.docker_id();
}

bool ClusterView::reaches(const NodeId& id) const {
  const NodeEntry* found = node(id);
  return found != nullptr && is_reachable(found->view);
}

std::span<const CopySet> ClusterView::copy_sets() const {
  return placement ? std::span(placement->plan.copy_sets) : std::span<const CopySet>();
}

const TransferDoc* ClusterView::last_move(const SlotKey& slot) const {
  if (!placement) return nullptr;
  const auto& all = placement->storage.transfers;
  const auto at = std::ranges::find(all, slot, &TransferDoc::slot);
  return at == all.end() ? nullptr : *at;
}

const ServiceEntry* Project::service(const std::string& service_name) const {
  const auto at = std::ranges::find_if(
      services, [&](const ServiceEntry* one) { return one->doc.name == service_name; });
  return at == services.end() ? nullptr : *at;
}

std::vector<ServiceHealth> Project::health(const ClusterView& view) const {
  std::vector<ServiceEntry> entries;
  entries.reserve(services.size());
  for (const ServiceEntry* one : services) entries.push_back(*one);
  return service_health(entries, view.tasks, view.nodes,
                        view.placement ? &*view.placement : nullptr, view.now.wall);
}

std::map<std::string, Project> all_projects(const ClusterView& view) {
  std::map<std::string, Project> out;
  const auto named = [&](const std::string& name) -> Project& {
    return out.try_emplace(name, Project{name}).first->second;
  };
  for (const ServiceEntry& service : view.services) {
    const auto& labels = service.doc.spec.labels;
    Project& project = named(project_of(labels));
    (labels.contains(kOneOffLabel) ? project.one_offs : project.services).push_back(&service);
    if (project.set != nullptr || !view.placement || labels.contains(kOneOffLabel)) continue;
    if (const CopySet* set = view.placement->plan.copy_set_of({service.doc.name, 1, {}});
        set != nullptr && !set->policy.project.empty())
      project.set = set;
    if (project.set != nullptr) project.unit = project.set->policy.unit.get();
  }
  for (auto& [name, setting] : protection_settings(view.configs))
    named(name).setting = std::move(setting);
  for (auto& [name, drill] : stored_drills(view.configs)) named(name).last_drill = std::move(drill);
  for (const Operation& one : view.operations.all)
    named(one.project).operation = view.operations.latest(one.project);
  for (const auto& [name, record] : view.operations.restores) named(name).restore = &record;
  return out;
}

Project project_named(const ClusterView& view, const std::string& name) {
  auto found = all_projects(view).extract(name);
  return found ? std::move(found.mapped()) : Project{name};
}

std::string stack_of(const ServiceSpec& spec) {
  const auto label = spec.labels.find(kStackNameLabel);
  return label == spec.labels.end() ? "" : label->second;
}

std::map<std::string, Protection> protection_settings(std::span<const DataEntry> configs) {
  std::map<std::string, Protection> out;
  for (const DataEntry& config : configs) {
    const auto stack = config.doc->labels.find(kProtectedStackLabel);
    if (stack == config.doc->labels.end() ||
        config.doc->name != protection_config_name(stack->second))
      continue;
    if (auto protection = protection_in(config.doc->labels))
      out[stack->second] = std::move(*protection);
  }
  return out;
}

bool is_witnessed(const std::string& project, std::span<const NodeEntry> nodes,
                  std::span<const ServiceEntry> services) {
  const auto member = [](const NodeEntry& node) { return node.view.liveness != Liveness::kLeft; };
  return std::cmp_greater_equal(std::ranges::count_if(nodes, member), kHostsForMajority) ||
         std::ranges::any_of(services, [&](const ServiceEntry& service) {
           const ServiceSpec& spec = service.doc.spec;
           return spec.failover == Failover::kMajority && stack_of(spec) == project;
         });
}

}  // namespace kith
