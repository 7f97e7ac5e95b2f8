#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "state/records.h"
#include "state/service_spec.h"

namespace kith {

// Ports published through every host.

/// The overlay network that they lead into. Two halves of a cluster that both make it make the
/// same.
constexpr std::string_view kIngressNetwork = "ingress";
constexpr std::string_view kIngressId = "kithingress00000000000000";
/// The name that a user has given it. Only the API shows that, so its document keeps its key.
constexpr const char* kIngressNameLabel = "io.kith.ingress-name";

/// It publishes at least one. parse_service_spec then adds the ingress to its networks.
[[nodiscard]] bool uses_ingress(const ServiceSpec& spec);
/// It has ports that answer only on a host that runs it: those in host mode, on the host's network,
/// or of containers that are protected in place.
[[nodiscard]] bool has_local_ports(const ServiceSpec& spec);

/// Ports of every host that are kith's own: no service may publish them.
struct OwnPorts {
  uint16_t gossip = 0;     ///< TCP and UDP
  uint16_t tunnel = 0;     ///< VXLAN's, UDP
  uint16_t copier = 0;     ///< TCP
  uint16_t wireguard = 0;  ///< UDP
  [[nodiscard]] bool has(std::string_view protocol, uint16_t port) const {
    if (protocol == "tcp") return port == gossip || port == copier;
    return protocol == "udp" && (port == gossip || port == tunnel || port == wireguard);
  }
  /// The one that a port or range would take; 0: none.
  [[nodiscard]] uint16_t among(const PortSpec& port) const;
};
/// `before`: what the service was; null: it is new. It may keep a port that an earlier version of
/// kith accepted.
[[nodiscard]] Status check_own_ports(const ServiceSpec& spec, const ServiceDoc* before,
                                     const OwnPorts& own);

/// Where Swarm takes ports from for who names none.
constexpr uint16_t kFirstFreePort = 30'000;
constexpr uint16_t kLastFreePort = 32'767;
using PortTaken = std::function<bool(const std::string& protocol, uint16_t port)>;
/// Gives each port of every host that names none the first of them that is not `taken`. The keys
/// are to be in Docker's own letter case. kUnavailable: all are taken.
[[nodiscard]] Result<std::string> with_ports(std::string_view spec_json, const PortTaken& taken);
/// Each that names none keeps the one that `before` has for the same target.
[[nodiscard]] Result<std::string> with_kept_ports(std::string_view spec_json,
                                                  const ServiceSpec& before);

/// Host ports of two services go side by side, on different hosts.
[[nodiscard]] bool clash(const PortSpec& a, const PortSpec& b);
/// Refused in Swarm's words if `other` has one of its ports. `before`: what it was; null: it is
/// new. A port that it had already stays, unless an elder has it.
[[nodiscard]] Status check_ports(const ServiceSpec& spec, const ServiceDoc* before,
                                 const ServiceDoc& other);

}  // namespace kith
