#pragma once

#include <string>

#include "cluster/cluster.h"

namespace kith {

/// For a host that has left: a warning if it is still the primary of volumes with standby copies.
[[nodiscard]] std::string unsent_writes(Cluster& cluster, const NodeId& node);

}  // namespace kith
