#pragma once

// Addresses that an edit asks for: fixed ones, floating ones, and room in subnets.

#include <string>
#include <vector>

#include "node/store/catalog.h"
#include "overlay/plan/address_plan.h"

namespace kith {

/// Refuses what cannot work, with the cause and the fix. What `before` had already is not checked
/// against the hosts again, since they may only be away. `before`: null for a new service.
[[nodiscard]] Status check_addresses(const ServiceDoc& service, const ServiceDoc* before,
                                     const Catalog& catalog);

/// Gives each replica an address on the cluster's LAN networks. Those of `before` stay.
[[nodiscard]] Status assign_lan_addresses(ServiceDoc& service, const ServiceDoc* before,
                                          const Catalog& catalog);

/// Both of the above, and its virtual IPs. `former` may be null.
[[nodiscard]] Status give_addresses(ServiceDoc& service, const ServiceDoc* before,
                                    const Catalog& catalog, const FormerAddresses* former);

/// Fails if the address is reserved for a service other than `service`.
[[nodiscard]] Status check_reserved_for(const Catalog& catalog, const std::string& network,
                                        Ipv4 address, const std::string& service);

/// Whether the service may have this fixed address on the overlay network.
[[nodiscard]] Status may_have_fixed(const Catalog& catalog, const NetworkDoc& network, Ipv4 address,
                                    const std::string& service);

/// The document of a new macvlan or ipvlan network.
[[nodiscard]] Result<NetworkDoc> lan_network(const NewNetwork& asked, const Catalog& catalog,
                                             WallTime now);

/// Addresses that two services have, and ports that are bound to an address that no host has.
[[nodiscard]] std::vector<std::string> address_warnings(const Catalog& catalog);

}  // namespace kith
