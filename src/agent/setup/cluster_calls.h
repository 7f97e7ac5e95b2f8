#pragma once

// What a host asks of a cluster before its agent runs. These calls block.

#include <string>

#include "agent/config.h"
#include "agent/setup/invitation.h"
#include "gossip/identity.h"

namespace kith::setup {

/// Some host in `join` accepts the key. Returns the address from which this host reached it.
[[nodiscard]] Result<std::string> reach_cluster(const Config& config);
/// Uses the invitation up.
[[nodiscard]] Result<Config> redeem(const SingleUse& invitation);
/// Whether a host in `join` knows this identity as removed or banned.
[[nodiscard]] bool is_shut_out(const Config& config, const Identity& identity);

}  // namespace kith::setup
