#pragma once

// What `kith import swarm` needs of the agents: src/cli/import/README.md.

#include <string_view>

namespace kith {

/// An agent with this feature can share its Docker with Swarm. No document requires it.
constexpr std::string_view kSwarmImportFeature = "swarm-import";

/// Of a spec that is posted to create a service, beside Docker's fields. It is not stored. It lists
/// the node that has each slot's data, as `kith move --no-copy` would name it, or "".
constexpr const char* kHomesField = "KithHomes";

/// The target of a mount whose source the import has changed from Docker's socket to kith's. An
/// update that names Docker's socket there again keeps kith's, and this label.
constexpr const char* kManagerSocketLabel = "kith.manager-socket";

/// Of what had ended under Swarm. A job's first run counts as completed. Any other service is
/// imported as stopped, and its unchanged file does not run it again.
constexpr const char* kEndedLabel = "kith.ended";

/// Of a host or a service: the ID that it had under Swarm. Constraints and templates see that one.
constexpr const char* kSwarmIdLabel = "kith.swarm.id";
/// Of a host: likewise its host name.
constexpr const char* kSwarmHostnameLabel = "kith.swarm.hostname";
/// Of a host: `manager` or `worker`, for `node.role`. Once any host has it, the others are workers.
constexpr const char* kSwarmRoleLabel = "kith.swarm.role";

[[nodiscard]] inline bool is_engine_socket(std::string_view path) {
  return path == "/var/run/docker.sock" || path == "/run/docker.sock";
}

}  // namespace kith
