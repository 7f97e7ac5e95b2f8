#include "projects/overview.h"

#include <algorithm>

#include "base/suggest.h"

namespace kith {

NamedProjects named_projects(std::span<const ServiceEntry> services) {
  NamedProjects out;
  for (const ServiceEntry& service : services) {
    const ServiceDoc& doc = service.doc;
    if (const auto& unit = doc.spec.unit) {
      for (const auto& [name, project] : unit->projects) out.try_emplace(name);
      for (const auto& [name, why] : unit->behind) out.try_emplace(name);
    } else {
      const std::string stack = stack_of(doc.spec);
      out[stack.empty() ? doc.name : stack].insert(doc.name);
    }
  }
  return out;
}

Error no_such_subject(const std::string& name, const NamedProjects& projects,
                      std::span<const NodeEntry> nodes) {
  std::vector<std::string> names;
  for (const auto& [project, services] : projects) {
    if (services.contains(name))
      return {ErrorCode::kNotFound, name + " is a service. Name its project, " + project};
    names.push_back(project);
  }
  for (const NodeEntry& node : nodes) names.push_back(node.view.name);
  const std::string near = nearest(name, names);
  return {ErrorCode::kNotFound,
          "'" + name + "' is no project and no host. " +
              (near.empty() ? "`kith status` lists them" : "Did you mean " + near + "?")};
}

std::map<std::string, std::string_view> project_states(std::span<const ServiceHealth> services,
                                                       std::span<const ProtectedHost> hosts) {
  std::map<std::string, std::string_view> out;
  const auto rank = [](std::string_view state) {
    return std::find(kProjectStates.begin(), kProjectStates.end() - 1, state);
  };
  const auto add = [&](const std::string& project, std::string_view state) {
    out[project] = *std::min(rank(out[project]), rank(state));
  };
  for (const ServiceHealth& one : services)
    if (!one.stack.empty() && std::ranges::count(hosts, one.name, &ProtectedHost::service) == 0)
      add(one.stack, to_string(one.state));
  for (const ProtectedHost& host : hosts)
    for (const ProtectedProject& one : host.projects) add(one.name, one.state);
  return out;
}

std::string_view monitor_verdict(std::span<const NodeEntry> nodes,
                                 std::span<const ServiceHealth> services,
                                 std::span<const ProtectedHost> hosts,
                                 std::span<const ProjectStatus> projects) {
  std::set<std::string_view> states;
  for (const auto& [name, state] : project_states(services, hosts)) states.insert(state);
  for (const ServiceHealth& one : services)
    if (one.stack.empty()) states.insert(to_string(one.state));
  for (const NodeEntry& node : nodes)
    if (has_failed(node.view) && node.view.liveness != Liveness::kLeft) states.insert("down");
  for (const std::string_view state : {"down", "degraded"})
    if (states.contains(state)) return state;

  // A project that stays behind has an objection until its owner accepts that.
  const auto is_exposed = [](const ProjectStatus& one) {
    return one.state == ProjectState::kAtRisk || one.state == ProjectState::kSyncing ||
           (!one.behind.empty() && !one.objections.empty());
  };
  const bool exposed =
      std::ranges::any_of(projects,
                          [&](const ProjectStatus& one) {
                            return is_exposed(one) || std::ranges::any_of(one.members, is_exposed);
                          }) ||
      std::ranges::any_of(services, [](const ServiceHealth& one) {
        return one.forecast.promised && one.forecast.survival > Survival::kDegraded;
      });
  return exposed ? "unprotected" : kAllWell;
}

}  // namespace kith
