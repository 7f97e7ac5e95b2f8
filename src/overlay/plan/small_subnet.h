#pragma once

// Addresses in a subnet that is too small to give each host a part: src/overlay/README.md, "Small
// subnets".

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "overlay/plan/address_plan.h"

namespace kith {

/// The smallest subnet that has room for a gateway and a container.
constexpr uint8_t kSmallestSubnet = 30;

/// What containers may have. It begins in the middle, because fixed addresses tend to be at the
/// ends.
[[nodiscard]] std::vector<Ipv4> small_pool(const NetworkDoc& network);

/// The key in ServiceDoc::addresses of the address that a replica wishes for.
[[nodiscard]] std::string small_address_key(const NetworkDoc& network, uint32_t slot);

/// The address of each replica, by service and slot. Fixed addresses take precedence, then the
/// wishes of older services. Global services, jobs and services that update start-first get none.
using ReplicaAddresses = std::map<std::pair<std::string, uint32_t>, Ipv4>;
[[nodiscard]] ReplicaAddresses replica_addresses(const NetworkDoc& network,
                                                 const Services& services);

/// The pool in the order in which a host tries it for any other container. Each of `hosts` has a
/// `rank` below that number, and prefers its own share, so that two seldom pick the same at once.
[[nodiscard]] std::vector<Ipv4> borrowing_order(const NetworkDoc& network, size_t rank,
                                                size_t hosts);

}  // namespace kith
