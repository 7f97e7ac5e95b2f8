#pragma once

#include <map>
#include <string>

#include "api/usage/usage_api.h"
#include "cluster/cluster.h"
#include "failover/forecast.h"

namespace kith {

struct Unattended;

/// See `project_states`.
using ProjectStates = std::map<std::string, std::string_view>;

/// Prometheus text format, version 0.0.4. `storage` may be null.
[[nodiscard]] std::string metrics_text(const ClusterReader& cluster, const ClusterStorage* storage,
                                       const Forecasts& forecasts, const Unattended& unattended,
                                       WallTime now, const ProjectStates& projects = {},
                                       const std::vector<HostStats>& stats = {});

}  // namespace kith
