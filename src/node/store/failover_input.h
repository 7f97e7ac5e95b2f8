#pragma once

#include "failover/input.h"
#include "node/context.h"

namespace kith {

/// The secrets, configs and overlay networks that it names, and that are gone. Nothing that is in
/// use can be removed, but the other side of a partition does not know of the use.
[[nodiscard]] std::vector<GoneObject> gone_objects(const ServiceSpec& spec, const Catalog& catalog);
/// The same by service.
[[nodiscard]] std::map<std::string, Reason> named_objects_gone(const Catalog& catalog);

/// As of the last reconcile pass. It points into the node's state.
[[nodiscard]] FailoverInput failover_input(const Context& ctx);
/// The same with another placement in the place of the node's own.
[[nodiscard]] FailoverInput failover_input(const Context& ctx, FailoverInput placement);

}  // namespace kith
