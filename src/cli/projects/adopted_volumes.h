#pragma once

// No Compose file names the anonymous volumes that a service has taken over. A config for each such
// service remembers them, so that they outlive both the service and the old container. It is in no
// stack, so `docker stack rm` leaves it.

#include <map>
#include <string>
#include <vector>

#include "base/json.h"
#include "cli/client.h"

namespace kith {

/// Of a mount in a service's spec that no file names.
constexpr const char* kAdoptedLabel = "io.kith.adopted-from";
/// Of the anonymous volumes that kith creates. Compose inherits them at `kith eject`.
constexpr const char* kOwnVolumePrefix = "kith-volume-";

[[nodiscard]] bool is_anonymous_volume(const std::string& name);

/// Those of an inspected service, as a list.
[[nodiscard]] Json adopted_mounts(const Json& service);

struct AdoptedVolumes {
  std::string config;  ///< its name
  Json mounts;
};
/// By service name.
[[nodiscard]] Result<std::map<std::string, AdoptedVolumes>> remembered_volumes(
    const AgentClient& agent);

/// Brings the configs in line with those of these services that exist.
[[nodiscard]] Status remember_volumes(const AgentClient& agent,
                                      const std::vector<std::string>& names);

}  // namespace kith
