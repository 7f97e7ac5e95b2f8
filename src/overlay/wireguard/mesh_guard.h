#pragma once

#include <cstdint>
#include <optional>

#include "base/result.h"
#include "overlay/nat/nft_socket.h"

namespace kith {

// The nftables table that keeps the tunnels' traffic inside them. Its rules name no host and no
// network, so they are right before either is known, and while the agent is down.

/// `closed_port`: the VXLAN port of plain networks, if they too must use the tunnels.
/// Returns the number of rules.
[[nodiscard]] Result<size_t> write_mesh_guard(NftSocket& socket,
                                              std::optional<uint16_t> closed_port);
[[nodiscard]] Status remove_mesh_guard(NftSocket& socket);
/// How many rules it has; 0: it is not there.
[[nodiscard]] size_t mesh_guard_rules(NftSocket& socket);

}  // namespace kith
