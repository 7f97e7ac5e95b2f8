#include "cli/commands.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <ctime>

#include "base/json.h"
#include "base/move_commands.h"
#include "base/time_text.h"
#include "cli/host_view.h"
#include "cli/projects/deployed_project.h"
#include "cli/projects/host_commands.h"
#include "cli/report.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "io/loop.h"
#include "report/answers.h"

namespace kith {
namespace {

constexpr size_t kShortId = 12;
constexpr size_t kErrorWidth = 60;

// The agent's answer, or the exit status.
tl::expected<Json, int> fetch(const AgentClient& agent, const std::string& target) {
  auto answer = ask_json(agent, target);
  if (!answer) return tl::unexpected(fail_with(answer.error()));
  return std::move(*answer);
}

std::string short_id(const Json& object, const char* key, Format format) {
  return text(object, key).substr(0, format == Format::kFullTable ? std::string::npos : kShortId);
}

std::string capital(std::string word) {
  if (!word.empty() && word[0] >= 'a' && word[0] <= 'z') word[0] = static_cast<char>(word[0] - 32);
  return word;
}

// `Running 5 seconds ago`
std::string since(const Json& object, const std::string& state) {
  const WallTime now = read_now().wall;
  const auto at = parse_time(text(object, "since"), now);
  if (!at || at->ms <= 0) return capital(state);
  std::string ago = human_duration((now.ms - at->ms) / 1000) + " ago";
  if (ago[0] == 'L' || ago[0] == 'A') ago[0] = static_cast<char>(ago[0] + 32);
  return capital(state) + " " + ago;
}

std::string task_state(const Json& task) {
  std::string state = text(task, "state");
  const std::string health = text(task, "health");
  std::string out = since(task, state);
  if (state == "running" && !health.empty()) out += " (" + health + ")";
  return out;
}

std::string error_of(const Json& task, Format format) {
  const std::string error = text(task, "error");
  return error.empty() ? error : "\"" + one_line(error, kErrorWidth, format) + "\"";
}

/// As `docker ps` has them.
std::string published_text(const ProtectedContainer& container) {
  std::string out;
  for (const ContainerPort& port : container.ports)
    out += (out.empty() ? "" : ", ") + (port.address.empty() ? "*" : port.address) + ":" +
           std::to_string(port.published) + "->" + std::to_string(port.target) + "/" +
           port.protocol;
  return out;
}

/// `all`: also those that have stopped. One whose host does not answer is never left out.
void add_protected_rows(const ProtectedHost& host, bool all, Format format, Table& table) {
  for (const ProtectedProject& project : host.projects)
    for (const ProtectedContainer& one : project.containers)
      if (all || (one.state != "exited" && one.state != "created" && one.state != "dead"))
        table.add({one.id.substr(0, format == Format::kFullTable ? std::string::npos : kShortId),
                   one.name, one.image, project.host,
                   one.id.empty() ? "Unknown; see `kith status`" : one.status, published_text(one),
                   project.name});
}

}  // namespace

int list_nodes(const AgentClient& agent, Format format) {
  const auto nodes = fetch(agent, "/kith/v1/nodes");
  if (!nodes) return nodes.error();
  if (format == Format::kJson) return report_json(*nodes);
  Table table({"ID", "HOSTNAME", "STATUS", "AVAILABILITY", "ADDRESS", "ENGINE VERSION", "VERSION"});
  for (const Json& node : *nodes) {
    const bool self = text(node, "self") == "true";
    table.add({text(node, "id") + (self ? " *" : ""), text(node, "name"),
               since(node, text(node, "shut_down") == "true" ? "shut down" : text(node, "state")),
               capital(text(node, "availability")), text(node, "address"), text(node, "engine"),
               text(node, "version")});
  }
  print(table.text());
  return 0;
}

std::string replicas(const Json& service) {
  const std::string now = text(service, "running") + "/" + text(service, "desired");
  if (!text(service, "mode").ends_with("job")) return now;
  return now + " (" + text(service, "completed") + "/" + text(service, "total") + " completed)";
}

int list_services(const AgentClient& agent, Format format) {
  const auto services = fetch(agent, "/kith/v1/services");
  if (!services) return services.error();
  if (format == Format::kJson) return report_json(*services);
  Table table({"ID", "NAME", "MODE", "REPLICAS", "IMAGE", "PORTS", "UPDATE"});
  for (const Json& one : *services)
    if (!Subject::of(text(one, "name")).is_host())
      table.add({short_id(one, "id", format), text(one, "name"), text(one, "mode"), replicas(one),
                 text(one, "image"), text(one, "ports"), text(one, "update")});
  print(table.text());
  return 0;
}

int list_service_tasks(const AgentClient& agent, const std::vector<std::string>& services,
                       Format format) {
  Json all = Json::array();
  for (const std::string& service : services) {
    auto tasks = fetch(agent, "/kith/v1/tasks?service=" + percent_encode(service));
    if (!tasks) return tasks.error();
    for (Json& task : *tasks) all.push_back(std::move(task));
  }
  if (format == Format::kJson) return report_json(all);
  Table table({"ID", "NAME", "IMAGE", "NODE", "DESIRED STATE", "CURRENT STATE", "ERROR", "PORTS"});
  std::string last;
  for (const Json& task : all) {
    const std::string slot = text(task, "slot");
    table.add({short_id(task, "id", format), (slot == last ? " \\_ " : "") + slot,
               text(task, "image"), text(task, "node"), capital(text(task, "desired")),
               task_state(task), error_of(task, format), text(task, "ports")});
    last = slot;
  }
  print(table.text());
  return 0;
}

int list_containers(const AgentClient& agent, const StackChoice& stack, bool all, Format format) {
  auto containers = fetch(agent, "/kith/v1/containers");
  if (!containers) return containers.error();
  auto hosts = ask_protected_hosts(agent, true);
  if (!hosts) return fail_with(hosts.error());
  const std::string meant =
      stack.name.empty() || hosts->empty() ? stack.name : project_meant(agent, stack.name);
  if (const ProtectedHost* found = host_with(*hosts, meant)) {
    ProtectedHost host = *found;
    if (host.name != meant)
      std::erase_if(host.projects, [&](const auto& one) { return one.name != stack.name; });
    if (format == Format::kJson) return report_json(to_json(host));
    *hosts = {std::move(host)};
    containers->clear();
  } else if (!stack.name.empty()) {
    hosts->clear();
    const auto project = DeployedProject::chosen(agent, stack);
    if (!project) return fail_with(project.error());
    std::erase_if(containers->get_ref<Json::array_t&>(), [&](const Json& one) {
      const auto has_it = [&](const auto& service) { return service.name == text(one, "service"); };
      return std::ranges::none_of(project->services, has_it) &&
             std::ranges::none_of(project->one_offs, has_it);
    });
  }
  Json shown = Json::array();
  for (Json& one : *containers)
    if (all || text(one, "state") == "running" || text(one, "state") == "starting")
      shown.push_back(std::move(one));
  if (format == Format::kJson) return report_json(shown);
  Table table({"CONTAINER ID", "NAME", "IMAGE", "NODE", "STATUS", "PORTS",
               hosts->empty() ? "" : "PROJECT"});
  for (const ProtectedHost& host : *hosts) add_protected_rows(host, all, format, table);
  for (const Json& one : shown)
    table.add({short_id(one, "container", format), text(one, "slot"), text(one, "image"),
               text(one, "node"), task_state(one), text(one, "ports")});
  print(table.text());
  return 0;
}

int show_name(const AgentClient& agent, const std::string& name, const std::string& network,
              Format format) {
  const auto report =
      fetch(agent, "/kith/v1/dns/" + percent_encode(name) +
                       (network.empty() ? "" : "?network=" + percent_encode(network)));
  if (!report) return report.error();
  if (format == Format::kJson) return report_json(*report);
  const auto list = [](const Json& texts) {
    std::string out;
    for (const Json& one : texts) out += (out.empty() ? "" : " ") + text_of(&one);
    return out;
  };
  const auto& meanings = (*report)["meanings"];
  if (meanings.empty()) {
    const std::string resolvers = list((*report)["resolvers"]);
    print(text(*report, "name") + ": nothing on " +
          (network.empty() ? "any overlay network" : "network " + network) + " has this name; " +
          (resolvers.empty() ? "this host has no upstream DNS server"
                             : "queries are forwarded to " + resolvers) +
          "\n");
  }
  for (const Json& one : meanings) {
    const std::string answer = list(one["answer"]);
    print(text(*report, "name") + " on network " + text(one, "network") + ": " +
          text(one, "meaning") + "\nanswer: " + (answer.empty() ? "none" : answer) + "\n");
    if (one["candidates"].empty()) continue;
    Table table({"NAME", "NODE", "ADDRESS", "ANSWERED", "WHY"});
    for (const Json& candidate : one["candidates"])
      table.add({text(candidate, "name"), text(candidate, "node"), text(candidate, "address"),
                 text(candidate, "answered") == "true" ? "yes" : "no", text(candidate, "why")});
    print(table.text());
  }
  return 0;
}

int show_events(const AgentClient& agent, bool follow, const std::string& since, Format format) {
  std::string target = "/kith/v1/events?follow=" + std::string(follow ? "1" : "0");
  if (!since.empty()) target += "&since=" + percent_encode(since);
  const auto show = [&](std::string_view line) {
    if (format == Format::kJson) {
      print(std::string(line) + "\n");
    } else if (const auto json = parse_json(line)) {
      const auto event = answer_from<EventAnswer>(*json);
      print(event.at + "  " +
            one_line(event.summary.empty() ? event.text : event.summary, 1000, format) + "\n");
    }
    std::fflush(stdout);
  };
  const auto status = agent.follow(target, show);
  return status ? 0 : fail_with(status.error());
}

/// Slots that a host which left was the home of.
void print_waiting(const Json& slots, const Json& nodes) {
  constexpr size_t kMostShown = 20;
  std::vector<std::string> others;
  for (const Json& node : nodes)
    if (const std::string state = text(node, "state");
        field(node, {"self"}) != true && state != "dead" && state != "left" &&
        text(node, "availability") == "active" && !text(node, "engine").empty())
      others.push_back(text(node, "name"));
  for (size_t i = 0; i < std::min(slots.size(), kMostShown); ++i) {
    const Subject slot = Subject::of(text_of(&slots[i]));
    print(slot.text() +
          " waits for this host, which has its data. To take that along, start kith here again and "
          "run " +
          move_commands(slot.move_arguments(), others) +
          ". With --no-copy, it starts there without this host's data\n");
  }
  if (slots.size() > kMostShown)
    print("... and so do " + std::to_string(slots.size() - kMostShown) + " more\n");
}

int leave_cluster(const AgentClient& agent, const LeaveOptions& options) {
  std::string target = std::string("/kith/v1/leave?force=") + (options.force ? "1" : "0");
  if (options.keep_running) target += "&keep_running=1";
  if (options.clean) target += "&clean=1";
  if (!options.keep_running && isatty(STDOUT_FILENO) != 0)
    print(
        "Moving this host's tasks to other hosts, for at most a minute after their stop. Follow "
        "that with `kith ps`.\n");
  const Json nodes = ask_list(agent, "/kith/v1/nodes").value_or(Json::array());
  // Containers have their grace periods.
  const auto answer = agent.ask("POST", target, {}, AgentClient::kForEver);
  if (!answer) return fail_with(answer.error());
  print("This host has left the cluster");
  if (options.clean) print(". The kith binary, its configuration and all volumes remain");
  print(". Run `systemctl disable kith`, or it joins again at the next boot.\n");
  const auto left = parse_json(*answer);
  const Json* pinned = left ? member(*left, "pinned") : nullptr;
  if (pinned != nullptr && !options.keep_running) print_waiting(*pinned, nodes);
  if (const std::string why = left ? text_of(member(*left, "warning")) : "";
      !why.empty() && !options.keep_running)
    return fail_with({ErrorCode::kFailed, why});
  return 0;
}

}  // namespace kith
