#pragma once

#include <string>

#include "cluster/cluster.h"
#include "failover/forecast.h"

namespace kith {

struct Unattended;

/// Prometheus text format, version 0.0.4. `storage` may be null.
[[nodiscard]] std::string metrics_text(const ClusterReader& cluster, const ClusterStorage* storage,
                                       const Forecasts& forecasts, const Unattended& unattended,
                                       WallTime now);

}  // namespace kith
