#pragma once

#include <cstdint>

#include "overlay/nat/nft_socket.h"

namespace kith {

/// A network from before the tunnels keeps its MTU, which is too large for them. This rule makes
/// TCP agree on segments that fit, because an ICMP error may not reach a distant client. For UDP,
/// see `let_fragment` in overlay/bpf/shortcut_program.c.
/// `mtu`: of the tunnel device; 0 removes the rule. Without nftables for bridges, ICMP remains.
void fit_segments_to_tunnels(NftSocket& socket, uint32_t mtu);

}  // namespace kith
