#include "agent/host_checks.h"

#include <net/if.h>

#include <utility>

#include "agent/engine_dns.h"
#include "engine/api_version.h"
#include "overlay/nat/docker_rules.h"
#include "overlay/netlink/bridge_settings.h"
#include "overlay/plan/forwarding.h"
#include "overlay/plan/mesh.h"
#include "overlay/plan/path_port.h"
#include "state/ingress.h"

namespace kith {

void HostChecks::report(const Config& config, Instant now, StatusReport& out) const {
  for (const std::string& mistake : config.mistakes)
    out.warn_here("config_mistake", {}, mistake + ". Then restart kith");
  if (engine_.info.up) report_engine(out);
  report_firewall(config, now, out);
}

bool HostChecks::docker_rules_flushed(const Config& config) const {
  return engine_.info.up && !engine_.apart && docker_rules_missing() &&
         engine_writes_firewall(config.engine.docker_socket);
}

std::optional<std::string> HostChecks::news_of_starts(const Config& config) {
  const bool flushed = docker_rules_flushed(config);
  if (std::exchange(flush_told_, flushed) == flushed) return std::nullopt;
  return flushed ? "Docker's firewall rules were flushed there; run `systemctl restart docker`"
                 : "";
}

void HostChecks::report_engine(StatusReport& out) const {
  const std::string docker = "Docker " + engine_.info.version;
  const std::string tested = "the tested versions (" + std::string(kTestedEngines) + ")";
  const EngineSupport support = engine_support(engine_.info.version);
  if (support == EngineSupport::kOlder)
    out.warn_here("docker_too_old", {},
                  docker + " is older than " + tested +
                      " and may ignore options of services; upgrade Docker on this host");
  else if (support != EngineSupport::kTested)
    out.notes.push_back(docker +
                        (support == EngineSupport::kNewer ? " is newer than " : " is not one of ") +
                        tested + "; if something fails, upgrade kith or install a tested version");
  if (engine_.apart)
    out.notes.emplace_back(
        "this host runs rootless Docker or Docker Desktop, where overlay networks and ingress "
        "ports cannot work; to use them, set engine.docker to a Docker daemon that runs as root");
  else if (!sees_bridged_packets())
    out.notes.emplace_back(
        "the kernel module br_netfilter is not loaded, so services see the bridge's address "
        "instead of the client's and overlay.shortcut is off; install the current kith.service or "
        "run `modprobe br_netfilter`, then restart kith");
}

void HostChecks::report_firewall(const Config& config, Instant now, StatusReport& out) const {
  constexpr Duration kCacheTime = std::chrono::seconds(2);
  const std::string ingress = bridge_name(std::string(kIngressId));
  if (now >= chains_expire_) {
    chains_expire_ = now + kCacheTime;
    // TrafficDriver reports a kernel without nftables, and missing privileges.
    if (auto chains = dropping_chains(ingress)) chains_ = std::move(*chains);
    docker_rules_missing_ = docker_rules_flushed(config);
  }
  if (docker_rules_missing_)
    out.warn_here(
        "docker_rules_flushed", {},
        std::string("Docker's firewall rules were flushed on this host, so containers may not "
                    "reach the LAN or the Internet, and tasks may not start here; ") +
            kDockerRulesFix);
  const bool tunnels = if_nametoindex(kMeshDevice) != 0;
  const std::string tunnel_rule = std::string("`iifname \"") + kMeshDevice + "\" accept`";
  const std::string forward_fix =
      "; add the rules `iifname \"kbr*\" accept` and `oifname \"kbr*\" accept` to it" +
      (tunnels ? ", and " + tunnel_rule + " to relay" : "");
  const std::string tunnel_fix = tunnels ? ". The tunnels need UDP port " +
                                               std::to_string(config.overlay.wireguard_port) +
                                               " and " + tunnel_rule
                                         : "";
  for (const DroppingChain& chain : chains_) {
    const std::string subject = "the nftables chain `" + chain.name + "` has policy drop";
    if (!chain.forward)
      out.notes.push_back(
          subject + "; it must accept port " + std::to_string(config.gossip.port) +
          " (TCP and UDP) and UDP port " + std::to_string(config.overlay.port) +
          " from the other hosts, and needs the rule `iifname \"kbr*\" th dport { 53, " +
          std::to_string(kPathPort) + ", " + std::to_string(kResolverTcpPort) + " } accept`" +
          tunnel_fix);
    else if (chain.blocks_ports && if_nametoindex(ingress.c_str()) != 0)
      out.warn_here("firewall_blocks_ports", {},
                    subject + " and blocks published ports" + forward_fix);
    else if (engine_.info.up)
      out.notes.push_back(subject + " and may block overlay networks and published ports" +
                          forward_fix);
  }
}

}  // namespace kith
