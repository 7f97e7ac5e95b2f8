#pragma once

#include <span>
#include <string>

#include "api/error.h"
#include "cluster/cluster.h"
#include "io/http.h"

namespace kith {

/// Whether a request on `api.listen` may be answered. A page of another site can reach that port
/// under a name of its own, and must learn nothing. So Host must be a numeric address, `localhost`,
/// a node's name or one of `names`, and Origin, if present, must name the same host.
[[nodiscard]] Answer<void> check_network_request(const HttpRequestHead& request,
                                                 const ClusterReader& cluster,
                                                 std::span<const std::string> names);

/// Stricter, for requests that use a login: the page must also come from the same port, because
/// containers publish pages on the host's other ports.
[[nodiscard]] Answer<void> check_same_origin(const HttpRequestHead& request);

}  // namespace kith
