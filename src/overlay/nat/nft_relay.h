#pragma once

#include <string_view>
#include <vector>

#include "overlay/nat/nft_batch.h"
#include "overlay/plan/nft_ruleset.h"

namespace kith {

// Connections that one host passes to another host's bridge under the client's own address.

/// Apart from the table `kith`, because every packet passes its chain: it exists only on a host
/// that runs a task with a published port.
constexpr std::string_view kRelayTable = "kith-relay";

/// Adds a chain that returns for every client without a public address. The caller appends what
/// happens to the others.
void add_outside_chain(NftBatch& batch, std::string_view chain, const Ruleset& rules);

/// Appends to a nat chain of the hook prerouting what takes such connections in. Needs kHostSet.
void write_relay_entry(NftBatch& batch, std::string_view chain, const Ruleset& rules);

/// Those on which this host takes such connections now.
[[nodiscard]] std::vector<OverlayBridge> relay_bridges(const Ruleset& rules);
/// The whole table that returns the replies; removes it if there are no bridges.
[[nodiscard]] NftBatch relay_table(const std::vector<OverlayBridge>& bridges);

}  // namespace kith
