#pragma once

// Routing tables that a VPN puts ahead of the main one, and the rules that exempt kith's subnets
// from them: ip-rule(8).

#include <map>
#include <set>
#include <vector>

#include "base/ipv4.h"
#include "overlay/netlink/netlink_socket.h"

namespace kith {

struct KernelRoute {
  Ipv4Prefix prefix;
  uint32_t table = 0;
  int device = 0;  ///< index; 0: none, as of a blackhole
};

/// The rule `priority to subnet lookup main`.
struct Exemption {
  Ipv4Prefix subnet;
  uint32_t priority = 0;
  auto operator<=>(const Exemption&) const = default;
};

struct RoutingTables {
  std::vector<KernelRoute> main;
  /// What ordinary packets meet before the main table, by the priority of the rule.
  std::multimap<uint32_t, KernelRoute> ahead;
  std::set<Exemption> exemptions;  ///< that kith has added
};

[[nodiscard]] Result<RoutingTables> read_routing_tables(NetlinkSocket& socket);

/// Gives each subnet an exemption if a wider route is ahead of the main table, and removes all
/// other exemptions. The more specific route then wins, as it would within one table. Returns the
/// cause and the fix for those that cannot have one.
[[nodiscard]] std::map<Ipv4Prefix, std::string> exempt_subnets(NetlinkSocket& socket,
                                                               const std::set<Ipv4Prefix>& subnets);

}  // namespace kith
