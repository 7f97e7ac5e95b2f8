#pragma once

// Addresses that belong to a service instead of a host: fixed addresses on any network, and the
// address of each replica on a macvlan or ipvlan network.

#include <map>
#include <optional>
#include <set>
#include <string>

#include "overlay/plan/address_plan.h"

namespace kith {

using ReservedAddresses = std::map<Ipv4, const ServiceDoc*>;

/// `network`: as specs name it. Of two services that reserve one address, the older has it.
[[nodiscard]] ReservedAddresses reserved_addresses(const Services& services,
                                                   const std::string& network);

/// The same for an overlay network, with the addresses of replicas if its subnet is small.
[[nodiscard]] ReservedAddresses reserved_on_overlay(const Services& services,
                                                    const NetworkDoc& network);

/// Why an overlay network cannot give this address to a container; empty if it can.
[[nodiscard]] std::string why_not_assignable(const NetworkDoc& network, Ipv4 address);

/// kith, and not each host's Docker, assigns the addresses of tasks on this LAN network.
[[nodiscard]] bool assigns_addresses(const NetworkDoc& lan);

/// The key in ServiceDoc::addresses of one replica's address on a LAN network.
[[nodiscard]] std::string replica_address_key(const std::string& network, uint32_t slot);

/// The gateway and the auxiliary addresses of a LAN network.
[[nodiscard]] std::set<Ipv4> unassignable_addresses(const NetworkDoc& lan);

/// An address of a LAN network that is not `taken`: the lowest of its range, or without a range the
/// highest of its subnet, where other devices are least likely to be.
[[nodiscard]] std::optional<Ipv4> free_lan_address(const NetworkDoc& lan,
                                                   const std::set<Ipv4>& taken);

}  // namespace kith
