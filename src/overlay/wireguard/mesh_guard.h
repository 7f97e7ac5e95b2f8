#pragma once

#include <cstdint>

#include "base/result.h"
#include "overlay/nat/nft_socket.h"

namespace kith {

constexpr const char* kMeshTable = "kith-wireguard";

// The nftables table that keeps the tunnels' traffic inside them, and programs from sending VXLAN
// through them. Its rules name no host and no network, so they are right before either is known,
// and while the agent is down.

/// `plain_port`: the VXLAN port of plain networks. `closed`: they too must use the tunnels.
/// Returns the number of rules.
[[nodiscard]] Result<size_t> write_mesh_guard(NftSocket& socket, uint16_t plain_port, bool closed);
[[nodiscard]] Status remove_mesh_guard(NftSocket& socket);
/// How many rules it has; 0: it is not there.
[[nodiscard]] size_t mesh_guard_rules(NftSocket& socket);

}  // namespace kith
