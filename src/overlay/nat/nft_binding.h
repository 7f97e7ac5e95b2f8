#pragma once

#include "overlay/nat/nft_batch.h"
#include "overlay/plan/nft_ruleset.h"

namespace kith {

// Binds each container's port on the ingress bridge to its own addresses, which the rules of
// nft_isolation.h and nft_relay.h rely on.

/// Adds empty sets and the rules to a new table of the bridge family, which has kHostSet.
void write_binding(NftBatch& batch, const Ruleset& rules);
/// `after` has an isolation. `before` may be empty.
void change_binding(NftBatch& batch, const Ruleset& before, const Ruleset& after);

}  // namespace kith
