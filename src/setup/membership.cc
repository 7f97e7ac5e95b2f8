// kith invite, kith uninstall and kith leave --shutdown

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <future>
#include <thread>

#include "agent/address_watch.h"
#include "agent/copier_link.h"
#include "base/json.h"
#include "cli/client.h"
#include "cli/private_output.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/seconds_text.h"
#include "cli/terminal.h"
#include "io/handover.h"
#include "setup/cluster_calls.h"
#include "setup/commands.h"
#include "setup/docker_context.h"
#include "setup/file_changes.h"
#include "setup/gate_path.h"
#include "setup/gate_removal.h"
#include "setup/init_system.h"
#include "setup/invitation.h"
#include "setup/layout.h"
#include "setup/leftovers.h"
#include "setup/preflight.h"
#include "setup/purge.h"
#include "setup/stranded_projects.h"
#include "state/leave.h"
#include "state/witness_doc.h"

namespace kith::setup {
namespace {

constexpr size_t kMaxInvitedSeeds = 4;
constexpr const char* kStillStarting = "the agent is still starting; try again in a few seconds";

int exit_status(const Status& status) {
  if (!status && !status.error().message.empty())
    print_err("kith: %s\n", status.error().message.c_str());
  return status ? 0 : 1;
}

/// Where else a host without members listens, since it cannot know yet where they will be.
std::vector<Endpoint> further_endpoints(const Config& config, const Json& nodes) {
  std::vector<Endpoint> out;
  if (nodes.size() != 1) return out;
  const auto own = parse_host_port(text_at(nodes.front(), "address"), config.gossip.port);
  if (!own || !address_is_provisional(config, own->host)) return out;
  for (const HostAddress& one :
       other_addresses(host_addresses(), own->host, default_route_address(true)))
    out.push_back({one.address, own->port});
  return out;
}

/// Leaves the invitation of `config` with the agent, and returns one that fetches it.
Result<std::string> single_use_invitation(const Config& config, const Json& nodes, uint64_t seconds,
                                          const InviteOptions& options) {
  for (const Json& node : nodes)
    if (options.witness && text_at(node, "state") != "left" &&
        std::ranges::count(strings_in(field(node, {"features"})), kWitnessFeature) == 0)
      return fail("a witness needs kith 0.7.0 or later on every host. Upgrade, start or remove " +
                  text_at(node, "name"));
  SingleUse once;
  once.token = ClusterKey::generate();
  once.expires = {read_now().wall.ms + static_cast<int64_t>(seconds) * 1000};
  once.cluster = config.cluster;
  for (const char* key : {"outside_address", "address"})
    for (const Json& node : nodes)
      if (const auto address = parse_host_port(text_at(node, key), config.gossip.port);
          node.value("self", false) && address && std::ranges::count(once.addresses, *address) == 0)
        once.addresses.push_back(*address);
  if (once.addresses.empty()) return fail(kStillStarting);
  for (const Endpoint& address : further_endpoints(config, nodes))
    if (once.addresses.size() < kMaxIssuerAddresses) once.addresses.push_back(address);
  const auto answer = AgentClient(config.api.socket)
                          .ask("POST", "/kith/v1/invitations",
                               dump({{"token", once.token.base64()},
                                     {"text", write_invitation(config)},
                                     {"seconds", seconds},
                                     {"witness_at", options.address}}));
  const auto issued = answer ? parse_json(*answer) : fail(answer.error());
  if (!issued) return fail(issued.error());
  const auto issuer = NodeId::from_hex(text_at(*issued, "issuer"));
  if (!issuer) return fail("the agent's answer names no issuer");
  once.issuer = *issuer;
  once.for_witness = options.witness;
  if (options.witness) once.token = witness_token(once.token);
  return write_invitation(once);
}

Status print_invitation(const std::string& config_path, const InviteOptions& options) {
  const uint64_t seconds = seconds_in(options.ttl);
  if (seconds == 0 || seconds > 7 * kSecondsADay)
    return fail("--ttl: '" + options.ttl + "' is not a time from 1s to 7d, such as 30m or 24h");
  auto config = load_config(config_path);
  if (!config && access(config_path.c_str(), F_OK) != 0 && errno == ENOENT)
    return fail("there is no " + config_path +
                "; run `kith install` first, or name the file with --config");
  if (!config) return fail(config.error());
  if (config->witness)
    return fail("this host is a witness, which can invite nobody; run this on another host");
  const auto nodes = ask_list(AgentClient(config->api.socket), "/kith/v1/nodes");
  if (!nodes) return fail(nodes.error());
  config->join.clear();
  const auto add_seeds = [&](const char* key, bool self, size_t most) {
    for (const Json& node : *nodes) {
      const std::string state = text_of(member(node, "state"));
      const std::string address = text_of(member(node, key));
      if (node.value("self", false) == self && state != "dead" && state != "left" &&
          state != "witness" && !address.empty() && config->join.size() < most &&
          std::ranges::count(config->join, address) == 0)
        config->join.push_back(address);
    }
  };
  // First what a host at any site can reach.
  for (const bool self : {true, false}) add_seeds("outside_address", self, kMaxInvitedSeeds - 1);
  for (const bool self : {true, false}) add_seeds("address", self, kMaxInvitedSeeds);
  if (config->join.empty()) return fail(kStillStarting);
  for (const Endpoint& address : further_endpoints(*config, *nodes))
    if (config->join.size() < kMaxInvitedSeeds) config->join.push_back(address.text());
  if (const auto key = stored_key(config->data_dir)) config->key = key->secret;
  // Only root can read the stored key, and the configured one may be out of date.
  Config tried = *config;
  if (const auto accepted = reach_cluster(tried); !accepted)
    return fail("cannot make an invitation that the cluster accepts" +
                (geteuid() == 0 ? ": " + accepted.error().message : "; run this as root"));
  if (Status hidden = make_output_private(); !hidden) return hidden;
  const auto line = options.with_key ? Result<std::string>(write_invitation(*config))
                                     : single_use_invitation(*config, *nodes, seconds, options);
  if (!line) return fail(line.error());
  if (isatty(STDOUT_FILENO) != 0)
    print(std::string("On the new host, run `kith install ") +
              (options.witness ? "--witness " : "") +
              "--join -` as root and paste the line below.\n" +
              (options.with_key
                   ? "Keep it private: it holds the cluster key, which gives root access to every "
                     "host.\n\n"
                   : "It admits one host within " + options.ttl +
                         ". Keep it private until then.\n\n"),
          stderr);
  print(*line + "\n");
  return {};
}

/// Of the answer to a request to leave.
void print_warning(const Result<Json>& left) {
  if (const std::string why = left ? text_of(member(*left, "warning")) : ""; !why.empty())
    print("warning: " + why + ".\n", stderr);
}

bool others_take_tasks(const Json& nodes) {
  return std::any_of(nodes.begin(), nodes.end(), [](const Json& node) {
    const std::string state = text_of(member(node, "state"));
    return !node.value("self", false) && !text_of(member(node, "engine")).empty() &&
           (state == "ready" || state == "suspect" || state == "held down") &&
           text_of(member(node, "availability")) == "active";
  });
}

/// Without an agent here, the other hosts would start second replicas of what kept running.
Status leave(const InitSystem& init, const std::string& socket, bool force) {
  const AgentClient agent(socket);
  const auto nodes = ask_list(agent, "/kith/v1/nodes");
  print(nodes && !others_take_tasks(*nodes)
            ? "Leaving the cluster. No other host can take tasks, so any that run here stop.\n"
            : "Moving this host's tasks to the other hosts, for a minute at most.\n");
  const auto answer = agent.ask("POST", force ? "/kith/v1/leave?force=1" : "/kith/v1/leave", {},
                                AgentClient::kForEver);
  if (!answer && answer.error().code == ErrorCode::kConflict) return fail(answer.error());
  if (!answer)
    return fail(answer.error().message + "; to uninstall without moving tasks, run " +
                init.command("stop") + " first");
  const auto left = parse_json(*answer);
  if (const Json* pinned = left ? member(*left, "pinned") : nullptr)
    for (const Json& slot : *pinned)
      print(text_of(&slot) + " is stopped, and waits for this host because its data is here.\n");
  print_warning(left);
  return {};
}

Status remove_installation(const UninstallOptions& options) {
  const bool force = options.force;
  const auto host = take_host("uninstall");
  if (!host) return fail(host.error());
  const InitSystem& init = *host->init;
  const Layout layout = Layout::installed(init.kind());
  const auto package = packaged_program();
  const Config config = load_config(kConfigPath).value_or(Config{});
  const InitSystem::State state = init.state();
  const bool running = state.active;
  const bool has_unit = state.exists;
  if (!has_unit && AgentClient(config.api.socket).ask("GET", "/kith/v1/status"))
    return fail("the agent on this host does not run as the service kith; run `kith leave` first");
  if (running && !force && !config.witness)
    if (const Status free = check_strands_no_project(AgentClient(config.api.socket)); !free)
      return fail(free.error().message +
                  "\nNothing was changed. To uninstall anyway, run `kith uninstall --force`");
  const Json status =
      config.witness ? ask_json(AgentClient(config.api.socket), "/kith/v1/status").value_or(Json())
                     : Json();
  const Json& hosts = field(status, {"hosts"});
  const auto count = [&](const char* word) {
    return std::count_if(hosts.begin(), hosts.end(),
                         [&](const Json& one) { return text_at(one, "state") == word; });
  };
  if (!force && field(status, {"votes"}) == true && count("ready") != 0 &&
      (count("ready") == 1 || count("dead") != 0))
    return fail(
        "a host is down or was removed, so the others may need this witness's vote to keep their "
        "services running. Run `kith node rm " +
        text_at(status, "node") +
        "` on another host first. Nothing was changed. To uninstall anyway, run `kith uninstall "
        "--force`");
  std::optional<Purge> purge;
  if (options.purge) {
    auto planned = Purge::plan(config, running && !config.witness);
    if (!planned) return fail(planned.error());
    print(planned->text());
    if (!kith::confirm("Uninstall kith?", options.yes)) return fail("");
    if (running && !options.yes && !config.witness)
      if (Status asked = planned->ask_other_hosts(); !asked) return asked;
    purge = std::move(*planned);
  }
  if (config.witness)
    print("On another host, remove this witness with `kith node rm`.\n");
  else if (running)
    if (Status left = leave(init, config.api.socket, force); !left) return left;
  if (has_unit)
    if (Status stopped = init.stop_and_disable(); !stopped) return stopped;
  init.stop_wireguard();
  dismiss_own_copier(config.api.socket);
  if (Status removed = remove_gate(config); !removed) return removed;
  if (Status removed = remove_gate_path(); !removed) return removed;
  FileChanges files;
  for (const ServiceFile& unit : layout.units()) {
    if (const auto text = copier::read_file(unit.path); text && !is_unedited_unit(*text)) {
      if (Status kept = files.write(unit.path + ".edited", *text, 0644); !kept) return kept;
      print("Your edited unit is kept as " + unit.path + ".edited.\n");
    }
    if (Status removed = files.remove(unit.path); !removed) return removed;
  }
  if (package != layout.program())
    for (const std::string& path : layout.files_in_prefix())
      if (Status removed = files.remove(path); !removed) return removed;
  files.keep();
  remove_empty_drop_in_folders();
  if (Status reloaded = init.reload(); !reloaded) return reloaded;
  remove_context(config.api.socket);
  remove_probes(config);  // late, since Docker completes a request whose client has gone
  print(package ? "kith is stopped and disabled. " + *package + " goes with its package.\n"
                : "kith is uninstalled.\n");
  if (!running && has_unit && !config.witness)
    print(
        "The agent was not running, so its containers were left alone: `docker ps --filter "
        "label=io.kith.task` lists them.\n");
  const Status purged = purge ? purge->carry_out() : Status{};
  print(leftovers_text(config, purge ? &*purge : nullptr));
  if ((force || !running) && !config.witness)
    print(
        "A project that kith ran may have newer data on another host. Before you start one with "
        "Docker Compose, install kith again and run `kith eject` in its folder.\n");
  return purged;
}

/// False too if the agent does not answer at once: it may be stopped because it hangs.
/// Even without another host for its tasks, a host has to send last writes, or to vote.
bool has_copies_or_leases(const AgentClient& agent) {
  const auto answer = agent.ask("GET", "/kith/v1/status", {}, std::chrono::seconds(3));
  const auto status = answer ? parse_json(*answer) : fail(answer.error());
  return status && (status->value("copy_sets", 0) != 0 || !status->value("voters", Json()).empty());
}

/// A handover lasts as long as the containers take to stop. systemd waits while the agent answers,
/// and so still ends one that hangs in its usual time.
Result<std::string> await_handover(const AgentClient& agent, const std::string& target) {
  constexpr Duration kAskEvery = std::chrono::seconds(10);
  auto answer = std::async(std::launch::async, [&] {
    return agent.ask("POST", target, {}, kLongestHandover + kAskEvery);
  });
  while (answer.wait_for(kAskEvery) == std::future_status::timeout)
    if (agent.ask("GET", "/kith/v1/nodes", {}, kAskEvery)) extend_timeout(kMaxHandover + kAskEvery);
  return answer.get();
}

Status hand_over_at_shutdown(const std::string& socket) {
  using enum InitSystem::Stop;
  const auto init = running_init_system();
  // Other init systems decide for themselves.
  const InitSystem::Stop reason = init ? init->reason_of_stop() : kShutdown;
  if (reason == kAgentHasExited) return {};
  const auto config = load_config(kConfigPath);
  const AgentClient agent(socket.empty() && config ? config->api.socket : socket_path(socket));
  if (reason != kShutdown) {
    if (reason == kServiceOnly && has_copies_or_leases(agent)) {
      print(
          "Services that fail over to a standby or under a lease are handed over. The other tasks "
          "stay.\n");
      const auto answer = await_handover(agent, "/kith/v1/leave?shutdown=1&agent_only=1");
      return answer ? Status{} : fail(answer.error());
    }
    print("This host is not shutting down, so its tasks stay.\n");
    return {};
  }
  const auto nodes = ask_list(agent, "/kith/v1/nodes");
  if (!nodes) return fail(nodes.error());
  if (!others_take_tasks(*nodes) && !has_copies_or_leases(agent)) {
    print("No other host can take tasks, so they stay.\n");
    return {};
  }
  const auto answer = await_handover(agent, "/kith/v1/leave?shutdown=1");
  if (!answer) return fail(answer.error());
  print_warning(parse_json(*answer));
  // Else kith.service's own ExecStop would wait for an agent that has exited.
  if (const auto systemd = running_systemd())
    for (int polls = 0; polls < 50 && !systemd->process().empty(); ++polls)
      std::this_thread::sleep_for(std::chrono::milliseconds(100));
  return {};
}

}  // namespace

int invite(const std::string& config_path, const InviteOptions& options) {
  return exit_status(print_invitation(config_path, options));
}

int uninstall(const UninstallOptions& options) {
  return exit_status(remove_installation(options));
}

int hand_over(const std::string& socket) {
  return exit_status(hand_over_at_shutdown(socket));
}

}  // namespace kith::setup
