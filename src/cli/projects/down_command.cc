#include "cli/projects/down_command.h"

#include <csignal>
#include <thread>

#include "base/json.h"
#include "cli/named_network.h"
#include "cli/projects/deployed_project.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "state/lifecycle.h"

namespace kith {
namespace {

/// Of one that is stopped.
Status take_service_down(const AgentClient& agent, const DeployedService& service) {
  if (!service.is_job())
    return change_spec(agent, service, [](Json& spec) { return mark_down(spec), Status{}; });
  // An update would run it again.
  const auto removed = agent.ask("DELETE", "/services/" + service.id);
  return removed ? Status{} : fail(removed.error());
}

/// Returns once this host's Docker has none of them either, so that Compose can create its own.
Status remove_stack_networks(const AgentClient& agent, const std::string& name) {
  constexpr Duration kDockerRemoves = std::chrono::seconds(60);
  const auto networks = list_by_label(agent, "/networks", kStackNameLabel + ("=" + name));
  if (!networks) return fail(networks.error());
  Status all;
  std::vector<std::string> removed;
  for (const Json& network : *networks) {
    print_err("Removing network %s\n", text_at(network, "Name").c_str());
    if (const auto done = agent.ask("DELETE", "/networks/" + text_at(network, "Id")))
      removed.push_back(text_at(network, "Name"));
    else
      all = fail(done.error());
  }
  const Instant end = read_now().mono + kDockerRemoves;
  const auto lingers = [&](const std::string& network) {
    const Json found = network_named(agent, network).value_or(Json());
    return !found.is_null() && !field(found, {"Labels"}).contains("com.docker.compose.network");
  };
  for (const std::string& network : removed)
    while (lingers(network)) {
      if (read_now().mono >= end)
        return fail("network " + network + " is still on this host; see `kith doctor`");
      std::this_thread::sleep_for(std::chrono::milliseconds(100));
    }
  return all;
}

}  // namespace

int take_down(const AgentClient& agent, const StackChoice& stack, const LifecycleChoice& choice) {
  // The terminal may depend on a container that is about to stop, such as a VPN's.
  for (const int number : {SIGHUP, SIGPIPE}) (void)std::signal(number, SIG_IGN);
  const auto project = DeployedProject::chosen(agent, stack);
  if (!project) return fail_with(project.error());
  if (const int status = stop_services(agent, stack, choice); status != 0) return status;
  for (const DeployedService& service : project->services)
    if (const Status down = take_service_down(agent, service); !down)
      return fail_with(down.error());
  // As under Compose, a network that something else uses stays.
  if (const Status removed = remove_stack_networks(agent, project->name); !removed)
    print_err("warning: %s\n", removed.error().message.c_str());
  print(project->name + " is down, and keeps all of its data. `kith deploy` starts it again.\n");
  return 0;
}

}  // namespace kith
