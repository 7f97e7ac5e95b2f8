#pragma once

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "agent/config.h"
#include "agent/dns_keeper.h"
#include "io/handover.h"
#include "node/node_io.h"
#include "overlay/dns/dns_relay.h"
#include "overlay/dns/dns_server.h"
#include "overlay/nat/traffic_driver.h"

namespace kith {

/// Where the agent answers the DNS queries of containers.
class AgentNames {
 public:
  /// `zone` must outlive it. `inherited`: the sockets of the agent before.
  AgentNames(Loop& loop, const Config& config, const DnsZone& zone, Rng rng,
             std::vector<BoundSocket> inherited);

  void serve(NamesServed served);
  void traffic_changed(const TrafficDriver::State& state);
  void containers_listed(std::vector<HostContainer> containers);
  void engine_up(const std::string& socket);
  void engine_down();
  /// After each wake-up of the node, which may have changed the zone.
  void refresh_keeper();
  /// The host leaves with its containers, so no keeper stays.
  void abandon();

  [[nodiscard]] std::vector<std::string> upstream_servers() const;
  void report(StatusReport& report) const;

 private:
  [[nodiscard]] DnsKeeperLink::Serving serving() const;

  Loop& loop_;
  const DnsZone& zone_;
  Rng rng_;
  NamesServed served_;
  std::vector<HostContainer> containers_;
  std::vector<std::string> engine_servers_;
  std::vector<std::string> kept_on_53_;  ///< names of the inherited sockets of `on_port_53_`
  std::unique_ptr<DnsServer> redirected_;
  /// Only while nftables does not redirect port 53: after an upgrade until the rules are written,
  /// and on a kernel without nftables.
  std::unique_ptr<DnsServer> on_port_53_;
  DnsRelay relay_;
  DnsKeeperLink keeper_;
  bool has_clients_ = false;  ///< until Docker lists them, by whether the last agent had any
  bool abandoned_ = false;
};

}  // namespace kith
