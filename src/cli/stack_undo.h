#pragma once

#include "cli/client.h"
#include "cli/stack_plan.h"

namespace kith {

/// Removes what the plan was to create, and waits until no host has a container of it and this
/// host none of its networks. Named volumes stay.
[[nodiscard]] Status remove_created(const AgentClient& agent, const StackPlan& plan);

}  // namespace kith
