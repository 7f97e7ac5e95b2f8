#pragma once

#include <array>
#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/ipv4.h"

namespace kith {

// What the kernel of this host does with connections to service addresses and published ports, and
// with VXLAN packets: worked out here from plain facts, written by nft_table.h.

/// One replica, as this host sees it.
struct Backend {
  Ipv4 address;
  bool local = false;     ///< on this host
  bool healthy = true;    ///< runs, and its health check, if it has one, passes
  bool stopping = false;  ///< told to stop, or about to be
  bool suspect = false;   ///< its host does not answer
  bool young = false;     ///< may not listen yet: it has just begun, and no health check tells
  bool starting = false;  ///< runs, and awaits its first passed health check
  bool masked = false;    ///< its replies might leave by another way, so it must not see the client
  /// Where an outside client is sent, under its own address: the local replica's address on the
  /// network of its default route, or the bridge of a remote one's host. None: as other clients.
  Ipv4 for_outside = {};
};

/// Where new connections go: whoever is healthy and not about to stop, on hosts that answer, and
/// has run for a moment. If there are only young ones, those; if only hosts that do not answer are
/// left, those: the suspicion may be wrong. While none is healthy, those that are starting, as
/// under Compose. `prefer_local`: if any of this host are among them, only those.
[[nodiscard]] std::vector<Ipv4> choose(const std::vector<Backend>& backends, bool prefer_local);

/// A network's bridge on this host.
struct OverlayBridge {
  std::string name;
  Ipv4Prefix subnet;
  bool internal = false;  ///< its containers reach no published port
  /// Bridged packets pass the firewall (br_netfilter), and answers with it; else connections that
  /// are sent on have to look like this host's own, since nobody would turn their answers back.
  bool tracked = true;
  Ipv4 address = {};  ///< this host's
  auto operator<=>(const OverlayBridge&) const = default;
};

/// A service's address in one network: every port of it.
struct ServiceAddress {
  Ipv4 address;
  std::vector<Backend> backends;
};

/// IPPROTO_TCP, _UDP, _SCTP.
enum class PortProtocol : uint8_t { kTcp = 6, kUdp = 17, kSctp = 132 };

struct PortKey {
  PortProtocol protocol = PortProtocol::kTcp;
  uint16_t port = 0;
  uint16_t count = 1;  ///< of a range
  Ipv4 address = {};   ///< that it is bound to; none: all

  /// One port on all addresses, which a map finds. Each of the others takes a rule.
  [[nodiscard]] bool plain() const { return count == 1 && address.none(); }
  [[nodiscard]] uint16_t last() const { return static_cast<uint16_t>(port + count - 1); }
  auto operator<=>(const PortKey&) const = default;
};

/// A port of every address of this host.
struct PublishedPort {
  PortKey published;
  uint16_t target = 0;
  std::vector<Backend> backends;  ///< see `port_backends` in traffic.cc
  /// All clients keep their address on the way to another host. A remote backend then has the
  /// address of its host's ingress bridge, and that host picks the replica.
  bool relayed = false;
  /// Under which hosts relay it to each other. 0: they do not, and outside clients are masqueraded.
  uint16_t relay_port = 0;
};

using Ipv6Bytes = std::array<uint8_t, 16>;

/// A port that answers over IPv6, where a proxy passes it on to IPv4.
struct Ipv6Port {
  PortKey to;              ///< the same port number, at an address of the loopback
  Ipv6Bytes address = {};  ///< that it is bound to; all zero: all

  auto operator<=>(const Ipv6Port&) const = default;
};

constexpr Ipv4Prefix kLoopbackRange{{0x7f000000}, 8};
/// The IPv6 proxy connects to addresses in the upper half of the loopback.
constexpr Ipv4Prefix kProxyTargets{{0x7f800000}, 9};

/// Where a program of the host listens.
struct HostListener {
  PortProtocol protocol = PortProtocol::kTcp;
  uint16_t port = 0;
  Ipv4 address = {};                       ///< none: all
  std::optional<Ipv6Bytes> address6 = {};  ///< instead of `address`; all zero: all

  auto operator<=>(const HostListener&) const = default;
};

/// Who may send to the VXLAN port.
struct TunnelGuard {
  uint16_t port = 0;
  std::set<Ipv4> members;
  std::set<Ipv6Bytes> members6;
  std::set<std::string> container_bridges = {};  ///< those without an uplink; the driver adds them
  bool operator==(const TunnelGuard&) const = default;
};

/// A running container of this host on the ingress network, as the engine reports it.
struct IngressContainer {
  Mac mac;
  Ipv4 address;
  std::set<Ipv4> other_addresses = {};  ///< on its other overlay networks
  bool operator==(const IngressContainer&) const = default;
};

/// Who may reach whom on the ingress network, which tasks of all projects share.
struct IngressIsolation {
  /// Reach every task, and are reached by it: the hosts' bridges, also on encrypted networks.
  std::set<Ipv4> hosts;
  /// Tasks that have another network in common, by its hash. Docker's resolver may give them each
  /// other's ingress addresses.
  std::map<uint64_t, std::set<Ipv4>> peers;
  std::set<Ipv4> encrypted;  ///< local tasks of encrypted networks: other hosts may only ping them
  std::set<Ipv4> confined;   ///< all addresses of tasks whose own networks are all internal
  std::set<Ipv4> remote = {};                               ///< the tasks of other hosts
  std::map<std::string, IngressContainer> containers = {};  ///< by the path of their namespace
  // The driver adds these.
  std::map<std::string, IngressContainer> ports = {};  ///< `containers`, by their bridge port
  std::set<std::string> other_ports = {};              ///< veth devices on all other bridges
  bool operator==(const IngressIsolation&) const = default;
};

/// All facts of one host.
struct TrafficFacts {
  std::vector<OverlayBridge> bridges;
  std::string ingress;  ///< name of the one that published ports lead into; empty: none here
  std::vector<ServiceAddress> services;
  std::vector<PublishedPort> ports;
  std::optional<TunnelGuard> guard;
  std::set<Ipv6Port> ports6 = {};
  std::set<Ipv4> floating = {};
  std::optional<IngressIsolation> isolation = {};
};

/// Where the connections of an address or a port go.
struct Target {
  uint16_t port = 0;           ///< 0: the one that was asked for
  std::vector<Ipv4> backends;  ///< in ascending order; empty: refused
  bool operator==(const Target&) const = default;
};

/// The rules, as a value: equal values need no writing.
struct Ruleset {
  std::vector<OverlayBridge> bridges;
  std::string ingress;
  std::map<Ipv4, Target> services;
  std::map<PortKey, Target> ports;
  std::set<Ipv4> own;  ///< replicas on this host
  /// Replicas that serve, but get no new connections for now: those that they have stay. In
  /// ascending order.
  std::vector<Ipv4> spared;
  /// Of these, the ones whose hosts do not answer: what they have not answered yet finds another.
  std::vector<Ipv4> doubted;
  std::optional<TunnelGuard> guard;
  std::set<Ipv4> masked = {};              ///< see Backend::masked
  std::map<PortKey, Target> relayed = {};  ///< where connections go that another host passes on
  std::set<Ipv4> relays = {};  ///< the bridges of the hosts that this one passes them to
  std::set<Ipv6Port> ports6 = {};
  std::set<Ipv4> resolvers = {};  ///< whose port 53 is redirected to the agent's
  std::set<Ipv4> floating = {};   ///< where a published port takes precedence over a program
  /// Programs that keep their traffic, each with the published port that would take it. The driver
  /// adds them.
  std::map<HostListener, PortKey> occupied = {};
  std::optional<IngressIsolation> isolation = {};  ///< only with an ingress
  /// Where clients with public addresses go instead of `ports`, if that differs.
  std::map<PortKey, Target> outside = {};
  std::set<PortKey> relay_targets =
      {};                        ///< ports of other hosts' bridges behind which a replica serves
  std::set<Ipv4> unmasked = {};  ///< backends to which those clients are never masqueraded
  std::map<Ipv4, std::string> on_docker_bridges = {};  ///< those on no overlay, with their bridge
  std::map<HostListener, uint32_t> occupants = {};     ///< the user of each of `occupied`
  /// The ports that the cluster publishes, also while this host cannot serve them. No addresses.
  std::set<PortKey> reserved = {};
  std::set<PortKey> reserved_at_start = {};  ///< those of them that the agent found stored
  bool operator==(const Ruleset&) const = default;
  /// Null if there is none.
  [[nodiscard]] const OverlayBridge* ingress_bridge() const;
  [[nodiscard]] bool empty() const { return *this == Ruleset{}; }
};

/// What the kernel's rules hold, each time that has changed.
struct RulesWritten {
  std::set<PortKey> occupied = {};  ///< single published ports that programs of the host keep
  std::set<Ipv4> confined = {};     ///< see IngressIsolation

  bool operator==(const RulesWritten&) const = default;
};

/// Pure. Of two facts about one address or port, the first counts.
[[nodiscard]] Ruleset ruleset_of(const TrafficFacts& facts);

}  // namespace kith
