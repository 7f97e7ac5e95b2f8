#pragma once

// What `kith import swarm` needs of the agents: src/cli/import/README.md.

#include <string_view>

namespace kith {

/// An agent with this feature can share its Docker with Swarm. No document requires it.
constexpr std::string_view kSwarmImportFeature = "swarm-import";

/// Of a spec that is posted to create a service, beside Docker's fields. It is not stored.
/// `Homes` lists the node that has each slot's data, as `kith move --no-copy` would name it, or "".
/// With `Completed`, a job's first run counts as done.
constexpr const char* kImportField = "KithImport";

/// The target of a mount whose source the import has changed from Docker's socket to kith's. An
/// update that names Docker's socket there again keeps kith's, and this label.
constexpr const char* kManagerSocketLabel = "kith.manager-socket";

[[nodiscard]] inline bool is_engine_socket(std::string_view path) {
  return path == "/var/run/docker.sock" || path == "/run/docker.sock";
}

}  // namespace kith
