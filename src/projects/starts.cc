#include "projects/starts.h"

#include <algorithm>
#include <map>

#include "engine/plan.h"
#include "projects/hosts/unit_status.h"
#include "projects/protection_checks.h"
#include "snapshots/restore_record.h"
#include "state/unit_service.h"

namespace kith {

void add_starts(std::span<const ServiceEntry> services, std::span<const TaskRecord> tasks,
                std::vector<Fault>& faults) {
  const auto add = [&](const std::string& name, std::vector<std::string> Fault::*names) {
    if (std::ranges::any_of(faults, [&](const Fault& one) {
          return one.outage && std::ranges::count(one.*names, name) != 0;
        }))
      return;
    Fault& start = faults.emplace_back(Fault{.key = "starting/" + name,
                                             .code = "starting",
                                             .title = name + " is starting",
                                             .urgency = Urgency::kPassing,
                                             .outage = true});
    start.*names = {name};
  };
  std::map<std::string_view, bool> runs;  // of the services that have a task, by ID
  for (const TaskRecord& task : tasks)
    if (present(task)) runs[task.service_id] |= healthy(task);
  for (const ServiceEntry& service : services) {
    const ServiceSpec& spec = service.doc.spec;
    for (const auto& [name, project] : unit_or_empty(spec).projects)
      if (project.starting || project.trouble.starts_with(kStoppedForRestore))
        add(name, &Fault::projects);
    if (const auto at = runs.find(service.doc.id);
        at != runs.end() && !at->second && !spec.unit && !is_job(spec) && !is_scheduled(spec))
      add(service.doc.name, &Fault::services);
  }
}

void add_untested_gates(const ClusterView& view, std::vector<Fault>& faults) {
  for (const auto& [name, checks] : check_projects(view))
    if (const auto one = std::ranges::find(checks.of_hosts, kGateUntested, &Objection::code);
        one != checks.of_hosts.end())
      faults.push_back({.key = one->code + "/" + name,
                        .code = one->code,
                        .title = one->text,
                        .projects = {name},
                        .urgency = Urgency::kPassing,
                        .absorbed = {std::string(kGateFailed) + "/" + name}});
}

}  // namespace kith
