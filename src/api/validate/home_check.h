#pragma once

#include <string>
#include <vector>

#include "api/error.h"
#include "cluster/cluster.h"

namespace kith {

/// Refuses an update of `current` that adds a constraint against a host where a pinned slot's data
/// lies: the slot would neither leave it nor be sure to start there again. What the service has
/// already is no reason, nor is a host that was removed.
[[nodiscard]] Answer<void> check_homes(const std::string& spec_json, const ServiceDoc& current,
                                       const std::vector<NodeEntry>& nodes);

}  // namespace kith
