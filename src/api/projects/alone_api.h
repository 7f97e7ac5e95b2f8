#pragma once

#include "cluster/cluster.h"
#include "io/http_server.h"

namespace kith {

/// GET projects/alone?name=: the unreachable hosts, and the copies that a start alone would use.
void preview_alone_start(Cluster& cluster, const ExchangePtr& exchange);
/// POST projects/alone?slot=: starts one of those.
void start_alone(Cluster& cluster, const ExchangePtr& exchange);

}  // namespace kith
