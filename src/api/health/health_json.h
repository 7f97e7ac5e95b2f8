#pragma once

#include <string>

#include "cluster/cluster.h"

namespace kith {

/// GET /kith/v1/health. `survival`: also run placement without each host.
[[nodiscard]] std::string health_json(Cluster& cluster, bool survival, WallTime now);
/// GET /kith/v1/nodes/{id}/host: this host's clock and disks.
[[nodiscard]] std::string host_json(Cluster& cluster, const std::string& name, WallTime now);

}  // namespace kith
