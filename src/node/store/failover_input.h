#pragma once

#include "failover/input.h"
#include "node/context.h"

namespace kith {

/// As of the last reconcile pass. It points into the node's state.
[[nodiscard]] FailoverInput failover_input(const Context& ctx);
/// The same with another placement in the place of the node's own.
[[nodiscard]] FailoverInput failover_input(const Context& ctx, FailoverInput placement);

}  // namespace kith
