#pragma once

#include <string_view>

#include "overlay/nat/nft_batch.h"
#include "overlay/plan/nft_ruleset.h"

namespace kith {

// The rules for IngressIsolation. In a nat chain they see only the first packet of a connection.
// Without br_netfilter that chain sees no bridged packets, and a table of the bridge family has
// them too.

constexpr std::string_view kHostSet = "hosts";

/// Adds empty sets, and appends the rules to a chain of the hook prerouting in the ip family.
void write_isolation(NftBatch& batch, std::string_view chain, const OverlayBridge& ingress);
/// The same, into a new table of the bridge family. With br_netfilter no hook leads to them.
void write_bridge_isolation(NftBatch& batch, const OverlayBridge& ingress);
/// In either table.
void change_isolation(NftBatch& batch, const IngressIsolation& before,
                      const IngressIsolation& after);

}  // namespace kith
