#include "projects/unit_status.h"

#include <algorithm>

#include "projects/unit_plan.h"
#include "state/host_facts.h"

namespace kith {
namespace {

constexpr const char* kFirstCopy = "first_copy";
constexpr const char* kContainerDown = "container_down";
constexpr const char* kContainerFailing = "container_failing";

/// Unless kith is still bringing the project up, or has failed to. Its protection does not suffer.
std::vector<std::string> failing_containers(const UnitProject& project) {
  std::vector<std::string> out;
  if (project.starting || !project.trouble.empty()) return out;
  for (const auto& [name, ailment] : project.not_up)
    if (ailment != Ailment::kStopped)
      out.push_back("container " + name +
                    (ailment == Ailment::kRestarting ? " keeps restarting" : " is unhealthy") +
                    ". See `docker logs " + name + "`");
  return out;
}

/// The unit's document is from the task that runs now. On a hung disk, an earlier one cannot end.
bool is_reported(const Project& host, const ClusterView& view) {
  return std::ranges::any_of(view.tasks, [&](const TaskRecord& task) {
    return task.id == host.unit->task && task.state == TaskState::kRunning &&
           (host.set == nullptr || host.set->host.none() || task.node == host.set->host);
  });
}

std::string stays_behind(const HostUnit& unit, const std::string& name) {
  return name + " would stay behind in a failover. " + unit.behind.at(name) +
         ". To accept that, run `kith protect " + (unit.all ? "--all" : "--in-place -p " + name) +
         "`";
}

/// Its rounds, and those of the projects that share data with it, wait for a first copy.
bool awaits_first_copy(const HostUnit& unit, const std::string& name) {
  return !unit.joining.empty() && std::ranges::any_of(unit.parts(), [&](const auto& part) {
    return part.projects.contains(name) &&
           std::ranges::find_first_of(part.items, unit.joining) != part.items.end();
  });
}

}  // namespace

Objections unit_project_objections(const Project& host, const std::string& name,
                                   const ClusterView& view) {
  const UnitProject& project = host.unit->projects.at(name);
  const bool reported = is_reported(host, view);
  if (reported && !project.trouble.empty()) return {{kContainerDown, project.trouble}};
  if (!reported || project.starting) return {{"service_starting", name + " is starting", true}};
  Objections out;
  if (host.set == nullptr || host.set->phase != CopySet::Phase::kServing || !view.evidence)
    return out;
  for (const auto& [node, state] : host.set->record.standbys)
    if (const HostAnswer* evidence = view.evidence(node); evidence && view.reaches(node))
      std::ranges::move(check_unit_project(name, project, {view.name_of(node), evidence->answer}),
                        std::back_inserter(out));
  if (awaits_first_copy(*host.unit, name))
    out.push_back({kFirstCopy,
                   "the first copy of new data is under way. Until it ends, a failover finds " +
                       name + " as it was before",
                   true});
  return out;
}

Objections check_gate(const CheckedHost& host) {
  const auto& facts = host.answer.host;
  if (facts && !facts->gate_fault.empty())
    return {{"gate_failed", "On " + host.name + ", " + facts->gate_fault, false, host.name}};
  if (!facts || facts->gate_proven) return {};
  return {{"gate_untested", host.name + " has yet to test its gate", true, host.name}};
}

ProjectStatus unit_status(const Project& host, const ProjectStatus& whole,
                          const ClusterView& view) {
  using enum ProjectState;
  ProjectStatus out = whole;
  out.unit = host.name;
  for (const auto& [name, project] : host.unit->projects) {
    ProjectStatus& one = out.members.emplace_back(whole);
    one.name = name;
    one.unit = host.name;
    one.containers = project.containers;
    one.services.clear();
    if (out.members.size() > 1) one.away.clear();
    if (awaits_first_copy(*host.unit, name)) one.lag = out.lag = std::nullopt;
    if (one.setting) one.setting->directory = project.folder;
    for (const UnitPort& port : project.ports)
      if (port.protocol == "tcp" && port.address.empty()) one.ports.insert(port.number);
    if (whole.state == kDown || whole.state == kStopped) continue;
    for (const Objection& own : unit_project_objections(host, name, view)) {
      const bool leads = !own.passing || own.code == kFirstCopy;
      one.objections.insert(leads ? one.objections.begin() : one.objections.end(), own);
      one.state = std::max(one.state, own.code == kContainerDown ? kDown
                                      : own.passing              ? kSyncing
                                                                 : kAtRisk);
      out.objections.push_back(own);
      out.state = std::max(out.state, own.passing ? kSyncing : kAtRisk);
    }
    if (!project.runs && one.objections.empty()) one.state = kStopped;
    if (!is_reported(host, view)) continue;
    for (const auto& [container, ailment] : project.not_up)
      one.not_up[container] = to_string(ailment);
    for (std::string& text : failing_containers(project))
      one.objections.push_back({kContainerFailing, std::move(text)});
  }
  for (const auto& [name, why] : host.unit->behind) {
    out.members.push_back({.name = name, .unit = host.name, .behind = why});
    if (!host.unit->accepted.contains(name))
      out.members.back().objections = {{"project_behind", stays_behind(*host.unit, name)}};
  }
  return out;
}

std::vector<Symptom> unit_symptoms(const Project& host, const ClusterView& view) {
  std::vector<Symptom> out;
  for (const auto& [name, project] : host.unit->projects)
    for (const Objection& one : unit_project_objections(host, name, view)) {
      if (one.passing) continue;
      Symptom& symptom = out.emplace_back(Symptom{one.code, name, {}, {}, one.host, {}, name});
      symptom.text = name + " is at risk. " + one.text;
      if (one.code != kContainerDown) continue;
      symptom.text = "a container of " + name + " has not come up. `kith doctor` shows why";
      symptom.output = one.text;
    }
  for (const auto& [name, project] : host.unit->projects)
    if (const auto failing = failing_containers(project);
        !failing.empty() && is_reported(host, view))
      out.push_back(
          {.code = kContainerFailing, .subject = name, .text = failing.front(), .project = name});
  for (const auto& [name, why] : host.unit->behind)
    if (!host.unit->accepted.contains(name))
      out.push_back({.code = "project_behind",
                     .subject = name,
                     .text = stays_behind(*host.unit, name),
                     .project = name});
  return out;
}

}  // namespace kith
