#pragma once

#include <functional>

#include "cluster/cluster.h"
#include "io/http_server.h"

namespace kith {

/// hosts/on-copy?project=: GET says what a start on the copy would mean, and POST begins it.
/// `forward` passes the request to the host that serves.
void start_on_copy(Cluster& cluster, const ExchangePtr& exchange,
                   const std::function<void(const NodeId&)>& forward);

}  // namespace kith
