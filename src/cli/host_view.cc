#include "cli/host_view.h"

#include <algorithm>
#include <array>
#include <map>

#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "base/suggest.h"
#include "cli/report.h"
#include "cli/table.h"

namespace kith {
namespace {

/// A longer cause of several projects stands only in the first one's row.
constexpr size_t kLongestRepeated = 40;

std::string own_note(const ProtectedProject& project) {
  std::string out;
  for (const HostFinding& one : project.findings) add_sentence(out, one.text);
  if (out.empty() && !project.behind.empty()) out = "Not protected. " + project.behind;
  add_sentence(out, project.backlog);
  std::vector<std::string> stopped = project.stopped;
  for (const ProtectedContainer& one : project.containers) {
    if (one.failure.empty()) continue;
    std::erase(stopped, one.name);
    if (!project.behind.empty()) add_sentence(out, "container " + one.name + " " + one.failure);
  }
  if (!stopped.empty() && project.state != "stopped" && project.state != "starting")
    add_sentence(out, "Not running: " + listed(stopped));
  return out;
}

}  // namespace

Result<std::vector<ProtectedHost>> ask_protected_hosts(const AgentClient& agent,
                                                       bool with_containers) {
  const auto answer = ask_list(
      agent, with_containers ? "/kith/v1/hosts/projects?containers=1" : "/kith/v1/hosts/projects");
  if (!answer && !unknown_route(answer.error())) return fail(answer.error());
  return protected_hosts_from(answer.value_or(Json()));
}

Result<std::vector<ProtectedHost>> ask_host_states(const AgentClient& agent) {
  auto hosts = ask_protected_hosts(agent);
  const auto lacks_one = [](const ProtectedHost& host) {
    return std::ranges::count(host.projects, "", &ProtectedProject::state) != 0;
  };
  if (!hosts || std::ranges::none_of(*hosts, lacks_one)) return hosts;
  return ask_protected_hosts(agent, true).value_or(*hosts);
}

const ProtectedHost* host_with(std::span<const ProtectedHost> hosts, const std::string& name) {
  const auto at = std::ranges::find_if(hosts, [&](const ProtectedHost& host) {
    return host.name == name ||
           std::ranges::count(host.projects, name, &ProtectedProject::name) != 0;
  });
  return at == hosts.end() ? nullptr : &*at;
}

Subject project_subject(std::span<const ProtectedHost> hosts, const std::string& project) {
  return Subject::of_project(project,
                             std::ranges::count(hosts, project, &ProtectedHost::name) != 0);
}

Json without_hosts(const Json& list, std::span<const ProtectedHost> hosts) {
  Json out = Json::array();
  for (const Json& one : list)
    if (std::ranges::none_of(hosts, [&](const ProtectedHost& host) {
          return text_at(one, "unit") == host.name || text_at(one, "name") == host.service;
        }))
      out.push_back(one);
  return out;
}

bool is_told_by(std::span<const ProtectedHost> hosts, const std::string& warning) {
  return std::ranges::any_of(hosts, [&](const ProtectedHost& host) {
    const auto has_it = [&](const HostFinding& one) { return warning.ends_with(one.text); };
    const auto shows_it = [&](const ProtectedProject& project) {
      return std::ranges::any_of(project.findings, has_it);
    };
    // Another host's name may begin with this one's.
    const auto names_it = [&](const char* after) {
      const std::string subject = Subject::of_unit(host.name).text() + after;
      return (warning + " ").find(subject) != std::string::npos;
    };
    return std::ranges::any_of(std::array{" ", ": ", ", ", ". "}, names_it) &&
           (host.state == "moving" || std::ranges::any_of(host.risks, has_it) ||
            std::ranges::any_of(host.projects, shows_it) ||
            (host.state == "down" && !warning.starts_with("data of ")));
  });
}

std::string host_summary(const ProtectedHost& host) {
  size_t projects = 0;
  size_t containers = 0;
  for (const ProtectedProject& project : host.projects) {
    if (!project.behind.empty()) continue;
    ++projects;
    containers += project.containers.size();
  }
  std::string out =
      std::to_string(projects) + " of " + host.home + ", with " + counted(containers, "container");
  if (host.state == "up" || host.state == "starting")
    out += ", on " + host.runs_on + (host.address.empty() ? "" : " at " + host.address);
  if (!host.standbys.empty() && host.state != "moving")
    out += ". Standby: " + listed(host.standbys);
  if (!host.excluded.empty()) out += ". Not copied: " + listed(host.excluded);
  if (!host.operation.empty()) out += ". Under way: " + host.operation;
  return out;
}

std::string troubled_projects(const ProtectedHost& host) {
  std::map<std::string, std::vector<std::string>> by_trouble;
  for (const ProtectedProject& one : host.projects) {
    // The story names those that a failover has left.
    if (std::ranges::all_of(one.findings, &HostFinding::passing) ||
        (one.fate == "left" && host.story.find(one.name) != std::string::npos))
      continue;
    by_trouble[!one.behind.empty()                              ? "not protected"
               : one.state == "down" || one.state == "degraded" ? one.state
                                                                : "at risk"]
        .push_back(one.name);
  }
  std::string out;
  for (const auto& [trouble, names] : by_trouble)
    add_sentence(out, listed(names) + (names.size() == 1 ? " is " : " are ") + trouble);
  return out;
}

std::string host_table(const ProtectedHost& host, Format format, const std::string& only) {
  Table table({"PROJECT", "STATE", "PROTECTION", "LAG", "NOTE"});
  std::map<std::string, std::string> first_with;  // by remark
  for (const ProtectedProject& one : host.projects) {
    if (!only.empty() && one.name != only) continue;
    std::string protection = one.protection;
    std::ranges::replace(protection, '_', ' ');
    const bool idle = protection == "down" || protection == "stopped" || one.state == "moving";
    // The lag of a project that does not run is the age of a copy, which its note gives.
    const bool lags =
        one.lag_ms && !one.state.empty() && one.state != "down" && one.state != "moving";
    std::string lag = lags ? span_text(std::chrono::milliseconds(*one.lag_ms)) : "-";
    std::string note = own_note(one);
    if (one.sync && !idle) {
      if (one.sync->synchronous) lag = "synchronous";
      const std::string remark = one.sync->remark(one.protection);
      const std::string& first = first_with.emplace(remark, one.name).first->second;
      if (const std::string same = "Asynchronous like " + first; !remark.empty())
        add_sentence(note, first == one.name || remark.size() <= kLongestRepeated ? remark : same);
    }
    table.add({one.name,
               !one.state.empty()   ? one.state
               : one.behind.empty() ? "unknown"
                                    : "-",
               idle ? "-" : protection, lag, one_line(note, kWarningWidth, format)});
  }
  return table.indented();
}

std::string near_name_hint(const AgentClient& agent, const std::string& name) {
  std::vector<std::string> names;
  const auto hosts = ask_protected_hosts(agent).value_or(std::vector<ProtectedHost>{});
  for (const ProtectedHost& host : hosts) {
    for (const ProtectedProject& project : host.projects) names.push_back(project.name);
    for (const ProtectedProject& project : host.projects)
      for (const ProtectedContainer& one : project.containers) names.push_back(one.name);
  }
  const Json services = without_hosts(ask_health(agent, false).value_or(Json()), hosts);
  for (const Json& service : services)
    for (const char* key : {"stack", "name"}) names.push_back(text_at(service, key));
  const std::string near = nearest(name, names);
  return near.empty() || near == name ? "" : ". Did you mean " + near + "?";
}

}  // namespace kith
