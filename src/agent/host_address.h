#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"

namespace kith {

/// True for a numeric IPv4 or IPv6 address.
[[nodiscard]] bool is_address(std::string_view text);

[[nodiscard]] bool is_loopback(std::string_view address);
/// Whether a listener could be bound to this numeric address now.
[[nodiscard]] bool can_bind(const std::string& address);

struct Network {
  Bytes base;          ///< 4 or 16 bytes
  uint8_t prefix = 0;  ///< bits
  [[nodiscard]] bool contains(std::string_view address) const;
};
/// `10.0.0.0/24`, `fd00::/8`.
[[nodiscard]] std::optional<Network> parse_network(std::string_view text);

struct HostAddress {
  std::string interface;
  std::string address;
  uint8_t prefix = 0;       ///< bits
  bool broadcasts = false;  ///< its link is neither loopback nor a tunnel
  uint32_t index = 0;       ///< of the interface, if that is a LAN's
  bool for_guests = false;  ///< on a bridge that leads only to this host's containers and VMs

  [[nodiscard]] bool shares_subnet_with(std::string_view other) const;
};

struct HostLink {
  uint32_t index = 0;
  std::string name;
  std::string kind;     ///< `bridge`, `veth`, `bond`; empty for a network card
  uint32_t master = 0;  ///< the bridge that it is a port of
};
/// A bridge none of whose ports leads out of this host, whatever its name.
[[nodiscard]] bool is_guest_bridge(const std::vector<HostLink>& links, uint32_t index);

/// Every address of this host that is up, without link-local ones.
[[nodiscard]] std::vector<HostAddress> host_addresses();

/// A subnet on which announcements are received.
struct LanSegment {
  std::string interface;
  std::string broadcast;  ///< the subnet's broadcast address, or IPv6's group of all nodes
  uint32_t index = 0;     ///< of the interface
  bool announces = true;  ///< false on a bridge of guests, which may still run kith
  auto operator<=>(const LanSegment&) const = default;
};
constexpr size_t kMaxLanSegments = 16;
/// The subnets with private addresses, without the bridges of Docker and kith. Those of IPv6 count
/// only if `own`, the node's address, is IPv6. There are none if it is loopback, or while the
/// host does not have it.
[[nodiscard]] std::vector<LanSegment> lan_segments(const std::vector<HostAddress>& addresses,
                                                   const std::string& own);

/// The addresses besides `own` at which other hosts may reach this one: one for each other LAN, and
/// `routed`, that of the default route. All are private and IPv4, and there are none unless `own`
/// is too.
[[nodiscard]] std::vector<HostAddress> other_addresses(const std::vector<HostAddress>& addresses,
                                                       const std::string& own,
                                                       const std::string& routed);
/// The source address of the default route; empty if there is none.
[[nodiscard]] std::string default_route_address(bool ipv4_only);

/// The choice of `auto`, where the routes suggest `routed`. If `kept`, the cluster may know the
/// host at `last`, which only another address of its subnet replaces. Without seeds, a LAN takes
/// precedence over a VPN.
[[nodiscard]] std::string preferred_address(const std::vector<HostAddress>& addresses,
                                            const std::string& routed, bool has_seeds,
                                            const std::string& last, bool kept);

/// Resolves `node.address`: `auto` is the `preferred_address` for the one that seeds are reached
/// from, else that of the default route, or the only one there is; a network picks the one inside
/// it. `join`: seeds as written. Where one of them or `last`, the node's address so far, is IPv4,
/// `auto` takes no address of IPv6, which may only be there sooner than the other. The message
/// names what this host has.
[[nodiscard]] Result<std::string> choose_address(const std::string& wanted,
                                                 const std::vector<std::string>& join = {},
                                                 const std::string& last = {}, bool kept = false);

/// As `choose_address`. If that finds none, as before DHCP has answered: `last`, the address of the
/// previous start, provided that `wanted` still allows it.
[[nodiscard]] Result<std::string> starting_address(const std::string& wanted,
                                                   const std::vector<std::string>& join,
                                                   const std::string& last, bool kept = false);

/// The interface that has the address; empty if none has.
[[nodiscard]] std::string interface_with(const std::string& address);

/// How well the routes support `address` as the choice of `auto`, weakest first.
enum class AddressEvidence : uint8_t { kNone, kRouted, kOnLinkWithSeed };
[[nodiscard]] AddressEvidence address_evidence(const std::string& address,
                                               const std::vector<std::string>& join);

/// Whether the kernel would send to `peer` from `address`.
[[nodiscard]] bool routes_from(const std::string& address, const std::string& peer);

}  // namespace kith
