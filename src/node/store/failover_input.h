#pragma once

#include "failover/input.h"
#include "node/context.h"

namespace kith {

/// As of the last reconcile pass. It points into the node's state.
[[nodiscard]] FailoverInput failover_input(const Context& ctx);

}  // namespace kith
