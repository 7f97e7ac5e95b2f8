#pragma once

// Swarm's tools mount Docker's socket on a manager to get the cluster's API. Under kith every node
// counts as a manager, but its Docker is in no swarm.

#include <string>
#include <string_view>
#include <vector>

#include "cluster/cluster.h"

namespace kith {

/// Names the mount that works. Empty unless the service looks like such a tool.
[[nodiscard]] std::string manager_socket_warning(const ServiceDoc& service, const Cluster& cluster);

/// For whoever posts this spec.
[[nodiscard]] std::vector<std::string> spec_warnings(const std::string& spec_json,
                                                     const Cluster& cluster);

/// In a cluster that has imported Swarm's roles, a new service on managers gets kith's socket in
/// the place of Docker's, as by the import. `spec_json` is valid.
[[nodiscard]] std::string with_manager_socket(const std::string& spec_json, const Cluster& cluster);

/// For an update of a service that has kManagerSocketLabel. `spec_json` is valid.
[[nodiscard]] std::string with_kept_socket(const std::string& spec_json, const ServiceSpec& before);

}  // namespace kith
