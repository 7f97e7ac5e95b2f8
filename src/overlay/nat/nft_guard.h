#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "overlay/nat/nft_batch.h"
#include "overlay/plan/nft_ruleset.h"

namespace kith {

// The rules for TunnelGuard. A receiver sees only addresses, so each host also keeps its own
// containers and programs from sending to another's VXLAN port.

/// An encapsulated packet keeps the socket and the priority of the one inside it. A priority above
/// 6 takes CAP_NET_ADMIN or CAP_NET_RAW. Unlike a mark, it changes no route, and this one selects
/// the default band of a queue.
constexpr uint32_t kOverlayPriority = 0x6b690000;

/// Into the IPv4 table, which has the set of members and the chain `input`.
void write_tunnel_guard(NftBatch& batch, uint16_t port);
/// In that table.
void change_tunnel_guard(NftBatch& batch, const TunnelGuard& before, const TunnelGuard& after);
/// The whole of the IPv6 table, which carries tunnels only; removes it if no member is of IPv6.
[[nodiscard]] NftBatch guard6(const std::optional<TunnelGuard>& guard);

/// Appends a rule to a chain of the hook postrouting, after those that use `only_from_programs`.
void tag_overlay_packets(NftBatch& batch, std::string_view chain);
/// The rule goes on only if a program of this host sent the packet as it is, and no VXLAN device
/// has encapsulated it.
void only_from_programs(NftBatch& batch);

}  // namespace kith
