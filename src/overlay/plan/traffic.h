#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/instant.h"
#include "overlay/plan/nft_ruleset.h"
#include "overlay/plan/overlay_view.h"
#include "state/ingress.h"

namespace kith {

// What this host is to do with connections to service addresses and published ports: a pure
// function of the records.

/// An overlay network that this host has a bridge of.
struct BridgedNetwork {
  std::string id;
  OverlayBridge bridge;
};

/// By task id: HostContainer::local, where that is on one of Docker's own bridges.
using LocalEndpoints = std::map<std::string, LocalEndpoint>;

/// The tunnel's port is guarded as long as the cluster has any overlay network. What has no health
/// check and is healthy since after `grown` is young. Ports of `own` are never sent on. Of two
/// services that publish one port the elder has it.
[[nodiscard]] TrafficFacts traffic_of(const OverlayView& view,
                                      const std::vector<BridgedNetwork>& here, const OwnPorts& own,
                                      Instant grown, const LocalEndpoints& local = {});

/// Ruleset::reserved.
[[nodiscard]] std::set<PortKey> reserved_ports(const Services& services);

/// A port that an older service has too: both were published on two sides of a partition.
struct LostPort {
  const ServiceDoc* service;
  const PortSpec* port;
  const ServiceDoc* owner;
};

/// Services are older by (created, id).
[[nodiscard]] std::vector<LostPort> clashing_ports(const Services& services);

/// The encrypted network that carries a service's published ports between hosts. Null if it has
/// none, and then the ingress does.
[[nodiscard]] const NetworkDoc* encrypted_entry(const ServiceSpec& spec, const Networks& networks);

/// Nothing if the protocol is not one of tcp, udp, sctp.
[[nodiscard]] std::optional<PortKey> port_key(const PortSpec& port);
/// PortKey::address for one of PortSpec::addresses.
[[nodiscard]] Ipv4 port_key_address(const std::string& bound);

}  // namespace kith
