#pragma once

// The input of src/projects, from the agent.

#include <functional>

#include "cluster/cluster.h"
#include "projects/project.h"

namespace kith {

[[nodiscard]] Operations operations_of(const Cluster& cluster);
/// With the evidence at hand.
[[nodiscard]] ClusterView cluster_view(Cluster& cluster);

/// Asks the primaries and standbys, unless that was done within `age`. See HostEvidence::refresh.
void refresh_evidence(Cluster& cluster, std::function<void()> done,
                      Duration age = std::chrono::seconds(2));

}  // namespace kith
