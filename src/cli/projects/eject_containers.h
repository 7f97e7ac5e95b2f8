#pragma once

// Compose finds an anonymous volume only through the container that it replaces. So `kith eject`
// leaves a placeholder: a container that has never run, with Compose's labels and those volumes.

#include <map>
#include <string>
#include <vector>

#include "cli/client.h"

namespace kith {

using VolumesByPath = std::map<std::string, std::string>;

struct ComposeContainer {
  std::string id;
  std::string name;
  std::string key;  ///< of its service in the file
  std::string image;
  bool runs = false;
  bool placeholder = false;
  bool stranded = false;  ///< an adoption has removed its network, so it cannot start
  VolumesByPath anonymous = {};
};

/// Those of the project on this host, without tasks and one-offs.
[[nodiscard]] Result<std::vector<ComposeContainer>> compose_containers(const AgentClient& agent,
                                                                       const std::string& project);

/// Replaces the containers that have its key by the placeholder, or by nothing if that has no
/// volumes. Some container refers to each of those volumes throughout.
[[nodiscard]] Status leave_placeholder(const AgentClient& agent, const std::string& project,
                                       const ComposeContainer& placeholder);

/// Docker does not sync all of a new container, and kith is about to forget its volumes.
[[nodiscard]] Status sync_docker_disk(const AgentClient& agent);

}  // namespace kith
