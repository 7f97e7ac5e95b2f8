#pragma once

// What `kith install` checks before it changes anything.

#include <map>
#include <optional>
#include <string>

#include "agent/config.h"
#include "cli/client.h"
#include "gossip/key_ring.h"

namespace kith::setup {

/// Docker answers and is in no swarm, and nothing else has the agent's ports.
[[nodiscard]] Status check_host(const Config& config);

/// Fails if the folder is in RAM, or would be once it is made. The error begins with `what`.
[[nodiscard]] Status check_on_disk(const std::string& what, const std::string& folder);
/// The same for a read-only file system.
[[nodiscard]] bool is_read_only(const std::string& folder);

/// The key in `data_dir`, which replaces the configured one after a rotation.
[[nodiscard]] std::optional<ClusterKey> stored_key(const std::string& data_dir);

/// The warnings of this host's agent, by code. Empty if it does not answer.
[[nodiscard]] std::map<std::string, std::string> symptoms_of(const AgentClient& agent);

}  // namespace kith::setup
