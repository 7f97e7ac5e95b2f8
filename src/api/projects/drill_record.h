#pragma once

// A project's last drill is kept in the labels of a config, which every version replicates.

#include <map>
#include <string>

#include "base/json_fwd.h"
#include "cluster/cluster.h"
#include "failover/drill.h"

namespace kith {

/// Its value is the project's name.
constexpr const char* kDrillOfLabel = "io.kith.drill-of";

/// By project. One that cannot be read is left out, and the next drill replaces it.
[[nodiscard]] std::map<std::string, Drill> stored_drills(const Cluster& cluster);
void store_drill(Cluster& cluster, const std::string& project, const Drill& drill,
                 Cluster::Done done);

/// Whether it has steps left, and the host that performs them is up.
[[nodiscard]] bool drill_runs(const Drill& drill, const Cluster& cluster);

/// The field `drill` of a project. Its error may quote a task's, which is private.
[[nodiscard]] Json drill_json(const Drill& drill, const Cluster& cluster);

}  // namespace kith
