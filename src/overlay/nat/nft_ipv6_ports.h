#pragma once

#include <string_view>

#include "overlay/nat/nft_batch.h"
#include "overlay/plan/nft_ruleset.h"

namespace kith {

/// Apart from the table `kith`, so that a kernel without TPROXY still guards the tunnels.
constexpr std::string_view kIpv6PortsTable = "kith-ports";
constexpr std::string_view kToProxy = "to-proxy";  ///< its chain for published ports

/// The whole table that hands `ports6` to Ipv6Proxy; removes it if there are none. Packets stay
/// unchanged, so the host's firewall sees the published port, and no port is bound.
[[nodiscard]] NftBatch ipv6_ports_table(const Ruleset& rules);

}  // namespace kith
