#pragma once

#include <string_view>
#include <vector>

#include "api/error.h"
#include "cluster/cluster.h"

namespace kith {

/// Whether Compose would give this task's container that name.
[[nodiscard]] bool has_compose_name(const ServiceSpec& spec, const TaskRecord& task,
                                    std::string_view name);

/// The task whose container Compose would call `name`: the service's `container_name`, or else
/// `shop-web-1`. Of several tasks it is a running one, then the lowest slot, then the newest.
/// Null if there is none.
///
/// Compose's names are unique on one host only. If several services have the name, it means the one
/// that runs on `self`; otherwise the answer is 409.
[[nodiscard]] Answer<const TaskRecord*> find_compose_container(
    const std::vector<ServiceEntry>& services, const std::vector<TaskRecord>& tasks,
    std::string_view name, const NodeId& self);

}  // namespace kith
