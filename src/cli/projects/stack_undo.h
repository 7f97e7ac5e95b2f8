#pragma once

#include "cli/client.h"
#include "cli/stack_plan.h"

namespace kith {

/// Waits until no host has a running container of a service that was removed.
[[nodiscard]] Status await_containers_gone(const AgentClient& agent, const Change& service);

/// Removes what the plan was to create, and waits until no host has a container of it and this
/// host none of its networks. Named volumes stay.
[[nodiscard]] Status remove_created(const AgentClient& agent, const StackPlan& plan);

}  // namespace kith
