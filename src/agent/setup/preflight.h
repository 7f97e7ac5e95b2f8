#pragma once

// What `kith install` checks before it changes anything.

#include <optional>
#include <string>

#include "agent/config.h"
#include "gossip/key_ring.h"

namespace kith::setup {

/// Docker answers and is in no swarm, and nothing else has the agent's ports.
[[nodiscard]] Status check_host(const Config& config);

/// Some host in `join` accepts the key. Returns the address from which this host reached it.
[[nodiscard]] Result<std::string> reach_cluster(const Config& config);

/// The key in `data_dir`, which replaces the configured one after a rotation.
[[nodiscard]] std::optional<ClusterKey> stored_key(const std::string& data_dir);

}  // namespace kith::setup
