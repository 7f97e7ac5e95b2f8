#include "cli/host_logs.h"

#include <algorithm>
#include <cstdio>
#include <future>
#include <map>

#include "api/logs/log_query.h"
#include "base/escape.h"
#include "base/listed.h"
#include "base/suggest.h"
#include "base/time_text.h"
#include "cli/host_view.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "io/http.h"
#include "io/log_frames.h"
#include "io/loop.h"

namespace kith {
namespace {

/// Each log of another host takes one of the 64 API streams to it.
constexpr size_t kMaxFollowedContainers = 48;

struct LoggedContainer {
  std::string host;
  std::string id;  ///< empty: Docker there has not listed it
};
using LoggedContainers = std::map<std::string, LoggedContainer>;  ///< by name

/// False if the test has chosen none. `test` gets a host, a project and a container.
template <class Test>
bool choose_containers(std::span<const ProtectedHost> hosts, const Test& test,
                       LoggedContainers& out) {
  bool any = false;
  for (const ProtectedHost& host : hosts)
    for (const ProtectedProject& project : host.projects)
      for (const ProtectedContainer& one : project.containers)
        if (test(host, project, one)) {
          out[one.name] = {project.host, one.id};
          any = true;
        }
  return any;
}

/// Docker's parameters.
Result<std::string> container_log_query(const LogChoice& choice) {
  std::string out = "&stdout=1&stderr=1&follow=" + std::string(choice.follow ? "1" : "0") +
                    "&timestamps=" + (choice.timestamps ? "1" : "0");
  if (!choice.tail.empty()) out += "&tail=" + percent_encode(choice.tail);
  for (const auto& [key, given] : {std::pair("since", choice.since), {"until", choice.until}}) {
    if (given.empty()) continue;
    const auto time = parse_time(given, read_now().wall);
    if (!time)
      return fail(std::string("--") + key + ": '" + given +
                  "' is neither a time (RFC 3339, or seconds since 1970) nor a span such as 10m");
    out += std::string("&") + key + "=" + seconds_text(*time);
  }
  return out;
}

int print_container_log(const AgentClient& agent, const std::string& name,
                        const LoggedContainer& container, const std::string& query,
                        const std::string& prefix) {
  if (container.id.empty())
    return fail_with("the log of " + name + " is on " + container.host +
                     ", which is down or does not have that container. See `kith status`");
  // A container's own output keeps its colours, as with `docker logs`.
  const auto show = [&](LogOutput output, std::string_view line) {
    const std::string out = prefix + std::string(line) + (line.ends_with('\n') ? "" : "\n");
    std::FILE* to = output == LogOutput::kStderr ? stderr : stdout;
    (void)std::fwrite(out.data(), 1, out.size(), to);
    (void)std::fflush(to);
  };
  std::optional<LogCutter> cutter;
  const Status done = agent.read("/kith/v1/hosts/logs?node=" + percent_encode(container.host) +
                                     "&container=" + percent_encode(container.id) + query,
                                 [&](ByteView bytes) {
                                   // A terminal's log has no frames.
                                   if (!cutter)
                                     cutter.emplace(bytes.empty() || bytes[0] <= 2, show);
                                   (void)cutter->take(bytes);
                                 });
  if (cutter) cutter->finish();
  return done ? 0 : fail_with(name + ": " + done.error().message);
}

int print_container_logs(const AgentClient& agent, const LoggedContainers& containers,
                         const LogChoice& choice) {
  const auto query = container_log_query(choice);
  if (!query) return fail_with(query.error());
  if (choice.index != 0) return fail_with("--index is for services. Name the container instead");
  if (choice.follow && containers.size() > kMaxFollowedContainers)
    return fail_with("at most " + counted(kMaxFollowedContainers, "container") +
                     " can be followed at once; name some");
  size_t width = 0;
  for (const auto& one : containers) width = std::max(width, one.first.size());
  std::vector<std::future<int>> readers;
  for (const auto& one : containers)
    readers.push_back(std::async(choice.follow ? std::launch::async : std::launch::deferred, [&] {
      const std::string prefix =
          escape_controls(one.first) + std::string(width - one.first.size(), ' ') + " | ";
      return print_container_log(agent, one.first, one.second, *query,
                                 choice.no_prefix ? "" : prefix);
    }));
  int worst = 0;
  for (std::future<int>& reader : readers) worst = std::max(worst, reader.get());
  return worst;
}

}  // namespace

std::optional<int> show_protected_logs(const AgentClient& agent, const StackChoice& stack,
                                       const std::vector<std::string>& names,
                                       const LogChoice& choice) {
  const auto hosts = ask_protected_hosts(agent, true);
  if (!hosts || hosts->empty()) return std::nullopt;
  const std::string chosen = stack.name.empty() ? running_project(agent, stack).value_or("")
                                                : project_meant(agent, stack.name);
  const bool is_protected = host_with(*hosts, chosen) != nullptr;
  if (!is_protected && (names.empty() || names_project(stack))) return std::nullopt;
  const auto in_project = [](const std::string& name) {
    return [name](const ProtectedHost& host, const ProtectedProject& project, const auto&) {
      return project.name == name || host.name == name;
    };
  };
  LoggedContainers containers;
  if (names.empty()) choose_containers(*hosts, in_project(chosen), containers);
  for (const std::string& name : names) {
    std::vector<std::string> services;
    const auto of_chosen = [&](const auto& host, const auto& project, const auto& one) {
      if (!in_project(chosen)(host, project, one)) return false;
      services.push_back(one.service.empty() ? one.name : one.service);
      return one.service == name || one.name == name;
    };
    const auto called = [&](const auto&, const auto&, const auto& one) { return one.name == name; };
    if (choose_containers(*hosts, of_chosen, containers)) continue;
    if (!names_project(stack) &&
        (choose_containers(*hosts, in_project(name), containers) ||
         host_with(*hosts, name) != nullptr || choose_containers(*hosts, called, containers)))
      continue;
    if (!is_protected) return std::nullopt;
    const std::string near = nearest(name, services);
    return fail_with("no such service: " + name + ". Project " +
                     project_subject(*hosts, chosen).name + " has " +
                     (services.empty() ? "no container" : listed(services)) +
                     (near.empty() ? near_name_hint(agent, name) : ". Did you mean " + near + "?"));
  }
  if (containers.empty()) return fail_with("that project has no containers, and so no logs");
  return print_container_logs(agent, containers, choice);
}

}  // namespace kith
