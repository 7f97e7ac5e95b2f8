#pragma once

#include "failover/input.h"
#include "node/context.h"

namespace kith {

/// The secrets, configs and overlay networks that it names, and that are gone. Nothing that is in
/// use can be removed, but the other side of a partition does not know of the use.
[[nodiscard]] std::vector<GoneObject> gone_objects(const ServiceSpec& spec, const Catalog& catalog);
/// A secret or config that has lost against another of its name, while that conflict is listed. The
/// other has a different value, which was never meant for this service.
[[nodiscard]] std::optional<DataDoc> overwritten_data(const DataRef& ref, const Context& ctx);
/// By service: those of `gone_objects` that keep its tasks from starting.
[[nodiscard]] std::map<std::string, Reason> named_objects_gone(const Context& ctx);

/// As of the last reconcile pass. It points into the node's state.
[[nodiscard]] FailoverInput failover_input(const Context& ctx);
/// The same with another placement in the place of the node's own.
[[nodiscard]] FailoverInput failover_input(const Context& ctx, FailoverInput placement);

}  // namespace kith
