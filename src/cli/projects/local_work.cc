#include "cli/projects/local_work.h"

#include "base/json.h"
#include "cli/named_network.h"
#include "cli/projects/adopted_volumes.h"
#include "cli/projects/old_containers.h"
#include "io/http.h"
#include "protected_host/docker/gate.h"
#include "protected_host/docker/marks.h"

namespace kith {
namespace {

/// A stop takes as long as the container's grace period.
Status tell_docker(const AgentClient& agent, const std::string& path,
                   const std::string& body = {}) {
  const auto answer = agent.ask("POST", path, body, AgentClient::kForEver);
  return answer ? Status{} : fail(answer.error());
}

/// Null if there is no such object.
Result<Json> inspect_if_there(const AgentClient& agent, const std::string& path) {
  auto found = ask_json(agent, path);
  if (found) return found;
  return found.error().code == ErrorCode::kNotFound
             ? Result<Json>(Json())
             : fail(ErrorCode::kUnavailable, found.error().message);
}

/// The containers of services, the gate's rules and the bridges of overlays go a moment after kith
/// has removed them.
Status check_released(const AgentClient& agent, const op::LocalWork& work) {
  const std::string gate = protected_host::installed_gate();
  for (const std::string& service : work.services) {
    if (const Status gone = check_no_container(agent, service); !gone)
      return fail(ErrorCode::kUnavailable, gone.error().message);
    if (protected_host::guards_service(gate, service))
      return fail(
          ErrorCode::kUnavailable,
          protected_host::kGatePath + (" still refuses " + service) + ". The agent's log says why");
  }
  for (const auto& [name, creation] : work.way_back.networks) {
    const auto found = network_named(agent, name);
    if (!found) return fail(ErrorCode::kUnavailable, found.error().message);
    if (!found->is_null() && !field(*found, {"Labels"}).contains("com.docker.compose.network"))
      return fail(ErrorCode::kUnavailable, "network " + name + " is still on this host");
  }
  return {};
}

Status give_back(const AgentClient& agent, const OldContainer& container) {
  const std::string path = "/containers/" + container.id;
  const auto found = ask_json(agent, path + "/json");
  if (!found) return fail(found.error());
  // Docker completes a stop whose client has gone. The command changes the policy before it asks.
  const bool touched = field(*found, {"HostConfig", "RestartPolicy", "Name"}) == "no";
  if (touched) (void)tell_docker(agent, path + "/stop");
  for (const auto& [network, endpoint] : container.endpoints) {
    if (!touched) break;
    // It may still name a removed network by its ID.
    const std::string route = "/networks/" + percent_encode(network);
    (void)tell_docker(agent, route + "/disconnect",
                      dump({{"Container", container.id}, {"Force", true}}));
    const Json body = {{"Container", container.id},
                       {"EndpointConfig", parse_json(endpoint).value_or(Json())}};
    if (Status done = tell_docker(agent, route + "/connect", dump(body)); !done) return done;
  }
  const Json policy = {{"RestartPolicy", parse_json(container.restart_policy).value_or(Json())}};
  if (Status done = tell_docker(agent, path + "/update", dump(policy)); !done) return done;
  if (!container.ran) return {};
  // A service from before the command stays, and so does its rule.
  const std::string pass = protected_host::kGivenBack + container.id;
  protected_host::mark(kInPlaceRun, pass);
  const Status started = tell_docker(agent, path + "/start");
  protected_host::unmark(kInPlaceRun, pass);
  const auto now = ask_json(agent, path + "/json");
  return now && field(*now, {"State", "Running"}) == true ? Status{} : started;
}

Result<std::string> give_back(const AgentClient& agent, const WayBack& way_back) {
  std::string lines;
  std::string left;
  for (const auto& [name, creation] : way_back.networks)
    if (network_named(agent, name).value_or(Json()).is_null())
      if (const Status made = tell_docker(agent, "/networks/create", creation); !made)
        left += "cannot restore network " + name + ": " + made.error().message + ". ";
  for (const OldContainer& container : way_back.containers)
    if (const Status done = give_back(agent, container); !done)
      left += "cannot restore container " + container.name + ": " + done.error().message + ". ";
    else if (container.ran)
      lines += "Started container " + container.name + "\n";
  if (left.empty()) return lines;
  return fail(
      left +
      "Run `docker compose up -d --force-recreate` to start the project again. That deletes "
      "the containers' files outside volumes");
}

Result<std::string> retire_all(const AgentClient& agent, const op::LocalWork& work) {
  // Until then only the old containers remember them.
  if (!work.way_back.checked)
    if (const Status noted = remember_volumes(agent, work.services); !noted)
      return fail(ErrorCode::kUnavailable, noted.error().message);
  std::string lines;
  for (const OldContainer& container : work.way_back.containers) {
    const auto found = inspect_if_there(agent, "/containers/" + container.id + "/json");
    if (!found) return fail(found.error());
    const auto line =
        found->is_null() ? std::string() : retire_container(agent, *found, container.service);
    if (!line)
      return fail("it runs in kith, but its old container " + container.name +
                  " could not be replaced: " + line.error().message + ". Run the command again");
    lines += *line;
  }
  return lines;
}

}  // namespace

Result<std::string> do_local_work(const AgentClient& agent, const op::LocalWork& work) {
  using enum op::LocalWork::Job;
  if (work.job == kRetire) return retire_all(agent, work);
  if (work.job == kGiveBack && !work.way_back.takes_over) return std::string();
  if (const Status free = check_released(agent, work); !free) return fail(free.error());
  if (work.job == kGiveBack) return give_back(agent, work.way_back);
  for (const std::string& service : work.services)
    if (const Status gone = remove_retired(agent, service); !gone) return fail(gone.error());
  return std::string();
}

Status check_no_container(const AgentClient& agent, const std::string& service) {
  const Json filter = {{"label", Json::array({"com.docker.swarm.service.name=" + service})}};
  const auto here =
      ask_list(agent, "/containers/json?all=1&filters=" + percent_encode(dump(filter)));
  if (!here) return fail(here.error());
  return here->empty() ? Status{} : fail("a container of " + service + " is still on this host");
}

}  // namespace kith
