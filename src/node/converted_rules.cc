#include "node/converted_rules.h"

#include <utility>

#include "projects/project.h"
#include "state/daily_labels.h"

namespace kith {
namespace {

/// What one service has on this host.
struct ServiceHere {
  bool has_task = false;
  bool has_exited = false;  ///< an earlier task, by itself
};

std::map<std::string_view, ServiceHere> services_here(const NodeId& self, const Catalog& catalog) {
  std::map<std::string_view, ServiceHere> out;
  if (const auto own = catalog.tasks().find(self); own != catalog.tasks().end())
    for (const auto& [id, task] : own->second) {
      const TaskState state = task.record->state;
      ServiceHere& here = out[task.record->slot.service];
      here.has_task = here.has_task || state <= TaskState::kRunning;
      here.has_exited =
          here.has_exited || state == TaskState::kComplete || state == TaskState::kFailed;
    }
  return out;
}

/// Of this host's copies of the service's data.
std::set<CopyRole> copy_roles(const NodeId& self, const Catalog& catalog,
                              const std::string& service) {
  std::set<CopyRole> out;
  const auto own = catalog.copies().find(self);
  const auto needs = catalog.storage_needs().find(service);
  if (own == catalog.copies().end() || needs == catalog.storage_needs().end()) return out;
  for (const StorageNeed& need : needs->second->items)
    if (const auto copy = own->second->copies.find(need.item);
        need.data && copy != own->second->copies.end())
      out.insert(copy->second.copy.role);
  return out;
}

}  // namespace

void ConvertedRules::find_members(const Catalog& catalog) {
  if (std::exchange(layout_changes_, catalog.layout_changes()) == catalog.layout_changes()) return;
  members_.clear();
  std::vector<DataEntry> configs;
  for (const auto& [key, doc] : catalog.data())
    if (doc->kind == DataKind::kConfig) configs.push_back({doc});
  const auto projects = protection_settings(configs);
  if (projects.empty()) return;
  for (const auto& [name, service] : catalog.services())
    if (const auto project = projects.find(stack_of(service->spec));
        project != projects.end() && !service->spec.labels.contains(kOneOffLabel) &&
        coverage_of(service->spec.labels).value_or(Coverage{}).member)
      members_[name] = project->second.directory;
}

protected_host::ConvertedServices ConvertedRules::of(const NodeId& self, const Catalog& catalog) {
  find_members(catalog);
  protected_host::ConvertedServices out;
  if (members_.empty()) return out;
  auto tasks = services_here(self, catalog);
  for (const auto& [name, directory] : members_) {
    const ServiceSpec& spec = catalog.services().at(name)->spec;
    const ServiceHere here = tasks[name];
    const bool rests =
        spec.replicas == 0 || (here.has_exited && spec.restart.condition != RestartCondition::kAny);
    std::set<CopyRole> roles = copy_roles(self, catalog, name);
    if (rests) roles.erase(CopyRole::kPrimary);
    if (here.has_task || !roles.empty()) out[name] = directory;
  }
  return out;
}

}  // namespace kith
