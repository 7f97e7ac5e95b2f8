#pragma once

// The gateways of a macvlan or ipvlan network. If its owner names none, Docker before 29 takes the
// first address, and shows that only after its next restart. Docker 29 takes none.
//
// So each range of a recorded request names its gateway, and an empty one means that it has none.
// The key is absent only in a record of 0.5.0 or earlier.

#include <set>
#include <string>

#include "base/json_fwd.h"

namespace kith::protected_host {

/// Adds the gateways that a Docker of that major version has left out of its description.
void name_gateways(Json& request, int docker);

/// Changes a recorded request so that this Docker gives its containers the routes that they had.
/// `fixed`: the containers' addresses, which no gateway may take.
void fit_gateways(Json& request, int docker, const std::set<std::string>& fixed);

/// A gateway of `wanted` that containers would lose on `existing`. Empty if there is none.
[[nodiscard]] std::string lost_gateway(const Json& existing, const Json& wanted);

}  // namespace kith::protected_host
