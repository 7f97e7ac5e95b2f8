#include "cli/projects/stack_conversion.h"

#include <algorithm>
#include <filesystem>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/json.h"
#include "base/listed.h"
#include "base/path_pattern.h"
#include "cli/projects/old_containers.h"
#include "io/http.h"
#include "state/daily_labels.h"
#include "state/host_name.h"
#include "state/protection.h"

namespace kith {
namespace {

constexpr size_t kHostNameLength = 12;  // as Docker's

const Json& spec_mounts(const Json& spec) {
  return field(spec, {"TaskTemplate", "ContainerSpec", "Mounts"});
}

/// Null if it is not among them.
Json deployed_spec(const Json& services, const std::string& name) {
  for (const Json& one : services)
    if (field(one, {"Spec", "Name"}) == name) return one["Spec"];
  return {};
}

bool has_docker_socket(const Json& mounts) {
  return std::any_of(mounts.begin(), mounts.end(), [](const Json& mount) {
    return text_at(mount, "Source").ends_with("/docker.sock");
  });
}

bool on_host_network(const Json& spec) {
  const Json& networks = field(spec, {"TaskTemplate", "Networks"});
  return std::any_of(networks.begin(), networks.end(),
                     [](const Json& one) { return text_at(one, "Target") == "host"; });
}

/// A tool with Docker's socket takes its host name for the ID of its container.
bool takes_host_name(const Json& spec) {
  const Json& labels = field(spec, {"Labels"});
  return field(spec, {"TaskTemplate", "ContainerSpec", "Hostname"}).is_null() &&
         !labels.contains(kHostNameLabel) && !labels.contains("io.kith.network-mode") &&
         !labels.contains("io.kith.uts") && !on_host_network(spec) &&
         !has_docker_socket(spec_mounts(spec));
}

bool has_one_replica(const Json& spec) {
  const Json& mode = field(spec, {"Mode"});
  const Json& replicas = field(mode, {"Replicated", "Replicas"});
  return (mode.empty() || mode.contains("Replicated")) && (replicas.is_null() || replicas == 1);
}

std::string derived_host_name(const std::string& service) {
  // The letter keeps programs from reading it as a number.
  return "k" + docker_id_from(as_bytes(service)).substr(0, kHostNameLength - 1);
}

std::string first_host_name(const AgentClient& agent, const ComposeProject& project,
                            const std::string& service) {
  Json old = project.container_of(service);
  if (old.is_null())
    if (const Json retired = retired_containers(agent, service); !retired.empty())
      old = ask_json(agent, "/containers/" + text_at(retired[0], "Id") + "/json").value_or(Json());
  const std::string name = text_of(&field(old, {"Config", "Hostname"}));
  return name.empty() ? derived_host_name(service) : name;
}

/// A source of `spec` to which `mounts`, of a spec or a container, write too. `root` is that
/// container's root folder, which shows its mounts also after a folder was renamed.
std::string common_data(const Json& spec, const Json& mounts, const std::string& root = {}) {
  for (const Json& own : spec_mounts(spec)) {
    const std::string source = text_at(own, "Source");
    if (source.empty() || field(own, {"ReadOnly"}) == true ||
        Coverage{}.role_of(source, true) != MountRole::kData)
      continue;
    for (const Json& other : mounts) {
      if (field(other, {"ReadOnly"}) == true || field(other, {"RW"}) == false) continue;
      std::error_code unreadable;
      if (same_path(source, text_at(other, "Source")) || source == text_at(other, "Name") ||
          (!root.empty() && source.starts_with('/') &&
           std::filesystem::equivalent(source, root + text_at(other, "Destination"), unreadable)))
        return source;
    }
  }
  return {};
}

/// Empty after `kith down`, which frees it as Compose's does.
std::string held_container_name(const Json& spec) {
  const Json& labels = field(spec, {"Labels"});
  return labels.contains(kDownLabel) ? "" : text_at(labels, "io.kith.container-name");
}

/// A lookup also matches the start of an ID. A task has its service's `container_name` only as an
/// alias, which the agent resolves.
bool matched_only_by_id(const Json& container, const std::string& name, const Json& services) {
  const std::string service = text_of(&field(container, {"Config", "Labels", "io.kith.service"}));
  return text_at(container, "Id").starts_with(name) && text_at(container, "Name") != "/" + name &&
         held_container_name(deployed_spec(services, service)) != name;
}

/// `stack` is empty for a container outside kith.
Status container_name_taken(const compose::StackService& service, const std::string& stack,
                            const std::string& data) {
  const std::string name = held_container_name(service.spec);
  return fail(ErrorCode::kConflict,
              service.at + ": container_name " + name + " belongs to " +
                  (stack.empty() ? "a container outside this project" : "the project " + stack) +
                  ", which also writes to " + data +
                  ". If you renamed the project's folder, rename it back. To replace the other "
                  "instance, first run `" +
                  (stack.empty() ? "docker stop " + name : "kith down -p " + stack) + "`");
}

std::vector<std::string> socket_tools(const AgentClient& agent, const ComposeProject& project) {
  std::vector<std::string> out;
  for (const Json& one : ask_list(agent, "/containers/json").value_or(Json::array())) {
    const Json& labels = field(one, {"Labels"});
    if (!has_docker_socket(field(one, {"Mounts"})) || field(one, {"Names"}).empty()) continue;
    const auto successors = project.successors();
    const auto own = successors.find(text_at(one, "Id"));
    const std::string service =
        own != successors.end() ? own->second : text_at(labels, "io.kith.service");
    out.push_back(service.empty() ? text_of(&one["Names"].front()).erase(0, 1) : service);
  }
  return out;
}

}  // namespace

Status keep_host_names(const AgentClient& agent, const ComposeProject& project,
                       compose::Stack& stack) {
  const auto services = ask_list(agent, "/services");
  if (!services) return fail(services.error());
  for (compose::StackService& service : stack.services) {
    if (!takes_host_name(service.spec)) continue;
    const Json now = deployed_spec(*services, service.name);
    const std::string name = now.is_null() && has_one_replica(service.spec)
                                 ? first_host_name(agent, project, service.name)
                                 : text_of(&field(now, {"Labels", kHostNameLabel}));
    if (!name.empty()) service.spec["Labels"][kHostNameLabel] = name;
  }
  return {};
}

void pin_host_names(const AgentClient& agent, StackPlan& plan) {
  for (Change& change : plan.changes) {
    if (change.service == nullptr || change.kind != ChangeKind::kUpdate ||
        !takes_host_name(change.service->spec) || !has_one_replica(change.body))
      continue;
    const Json filter = {{"service", Json::array({change.id})}};
    const auto tasks = ask_list(agent, "/tasks?filters=" + percent_encode(dump(filter)));
    if (!tasks) continue;
    std::string name = derived_host_name(change.name);
    for (const Json& task : *tasks)
      if (const Json& id = field(task, {"Status", "ContainerStatus", "ContainerID"});
          field(task, {"Slot"}) == 1 && field(task, {"Status", "State"}) == "running" &&
          id.is_string())
        name = text_of(&id).substr(0, kHostNameLength);
    change.body["Labels"][kHostNameLabel] = name;
  }
}

Status check_container_names(const AgentClient& agent, const ComposeProject& project,
                             const compose::Stack& stack) {
  const auto services = ask_list(agent, "/services");
  if (!services) return fail(services.error());
  for (const compose::StackService& service : stack.services) {
    const std::string name = held_container_name(service.spec);
    if (name.empty() || held_container_name(deployed_spec(*services, service.name)) == name)
      continue;
    for (const Json& other : *services) {
      const Json& spec = field(other, {"Spec"});
      const std::string theirs = text_of(&field(spec, {"Labels", kStackNameLabel}));
      if (theirs.empty() || theirs == stack.name || held_container_name(spec) != name) continue;
      if (const std::string data = common_data(service.spec, spec_mounts(spec)); !data.empty())
        return container_name_taken(service, theirs, data);
    }
    const Json holder =
        ask_json(agent, "/containers/" + percent_encode(name) + "/json").value_or(Json());
    const std::string theirs = text_of(&field(holder, {"Config", "Labels", kStackNameLabel}));
    if (matched_only_by_id(holder, name, *services) ||
        field(holder, {"State", "Running"}) != true || theirs == stack.name ||
        project.successors().contains(text_at(holder, "Id")))
      continue;
    const std::string root = "/proc/" + text(holder["State"], "Pid") + "/root";
    if (const std::string data = common_data(service.spec, field(holder, {"Mounts"}), root);
        !data.empty())
      return container_name_taken(service, theirs, data);
  }
  return {};
}

std::vector<std::string> adoption_changes(const AgentClient& agent, const ComposeProject& project,
                                          const compose::Stack& stack) {
  std::vector<std::string> out;
  for (const compose::StackNetwork& network : stack.networks)
    if (const std::string subnet = project.subnet_of(network.name);
        !subnet.empty() && field(network.body, {"IPAM", "Config"}).empty())
      out.push_back("Network " + network.name + " leaves " + subnet +
                    " for a subnet of the cluster. Check settings that trust the old addresses, "
                    "such as a list of proxies.");
  const std::vector<std::string> names = project.container_names();
  if (names.empty()) return out;
  out.push_back(
      "Docker's own socket no longer knows " + listed(names) +
      ", and the old logs are removed. Scripts need kith's exec, stop and start commands instead.");
  if (const auto tools = socket_tools(agent, project); !tools.empty())
    out.push_back(listed(tools) + (tools.size() == 1 ? " has" : " have") +
                  " Docker's socket, but can no longer stop or update these containers: kith "
                  "replaces a stopped one at once, also during a backup.");
  return out;
}

std::vector<std::string> failover_delays(const StackPlan& plan, const Json& mounts) {
  std::vector<std::string> out;
  Json shares = Json::array();
  for (const Json& mount : mounts)
    if (text_at(mount, "role") == "shared") shares.push_back({{"Source", text_at(mount, "name")}});
  for (const Change& change : plan.changes) {
    if (change.service == nullptr ||
        field(change.body, {"Labels", "io.kith.failover"}) != "majority")
      continue;
    const std::string slow = "A failover takes about 20 s, because " + change.name;
    if (on_host_network(change.body)) out.push_back(slow + " uses the host's network.");
    if (const std::string share = common_data(change.body, shares); !share.empty())
      out.push_back(slow + " can write to the network share " + share + ".");
  }
  return out;
}

}  // namespace kith
