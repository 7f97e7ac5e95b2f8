#pragma once

#include <string>

#include "cluster/cluster.h"
#include "io/http_server.h"

namespace kith {

/// GET /kith/v1/schedules. It has the output of runs, so it is for administrators.
void send_schedules(const Cluster& cluster, const ExchangePtr& exchange);
/// POST /kith/v1/schedules/{service}/run
void request_scheduled_run(Cluster& cluster, const std::string& service,
                           const ExchangePtr& exchange);

}  // namespace kith
