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
};
/// Every address of this host that is up, without link-local ones.
[[nodiscard]] std::vector<HostAddress> host_addresses();

/// A LAN that announcements go to.
struct LanSegment {
  std::string interface;
  std::string broadcast;  ///< the subnet's broadcast address, or IPv6's group of all nodes
  uint32_t index = 0;     ///< of the interface
  auto operator<=>(const LanSegment&) const = default;
};
constexpr size_t kMaxLanSegments = 16;
/// The subnets with private addresses, without the bridges of Docker and kith. Those of IPv6 count
/// only if `own`, the node's address, is IPv6. There are none if it is loopback, or while the
/// host does not have it.
[[nodiscard]] std::vector<LanSegment> lan_segments(const std::vector<HostAddress>& addresses,
                                                   const std::string& own);

/// Resolves `node.address`: `auto` is the address that seeds are reached from, else that of the
/// default route, or the only one there is; a network picks the one inside it. `join`: seeds as
/// written. Where one of them or `last`, the node's address so far, is IPv4, `auto` takes no
/// address of IPv6, which may only be there sooner than the other. The message names what this host
/// has.
[[nodiscard]] Result<std::string> choose_address(const std::string& wanted,
                                                 const std::vector<std::string>& join = {},
                                                 const std::string& last = {});

/// As `choose_address`. If that finds none, as before DHCP has answered: `last`, the address of the
/// previous start, provided that `wanted` still allows it.
[[nodiscard]] Result<std::string> starting_address(const std::string& wanted,
                                                   const std::vector<std::string>& join,
                                                   const std::string& last);

/// The interface that has the address; empty if none has.
[[nodiscard]] std::string interface_with(const std::string& address);

/// How well the routes support `address` as the choice of `auto`, weakest first.
enum class AddressEvidence : uint8_t { kNone, kRouted, kOnLinkWithSeed };
[[nodiscard]] AddressEvidence address_evidence(const std::string& address,
                                               const std::vector<std::string>& join);

/// Whether the kernel would send to `peer` from `address`.
[[nodiscard]] bool routes_from(const std::string& address, const std::string& peer);

}  // namespace kith
