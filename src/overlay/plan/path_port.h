#pragma once

#include <cstdint>

namespace kith {

/// Where bridges are asked whether packets get through. Only they listen there.
constexpr uint16_t kPathPort = 7118;

// Where the agent answers DNS at a network's resolver address. nftables redirects port 53 there.
// UDP uses the port that a host's firewall admits from the bridges already. TCP cannot, because
// api.listen may have it on all addresses.
constexpr uint16_t kResolverUdpPort = kPathPort;
constexpr uint16_t kResolverTcpPort = 7153;

/// Where the IPv6 proxy listens on ::1, for both protocols.
constexpr uint16_t kIpv6ProxyPort = 7154;

}  // namespace kith
