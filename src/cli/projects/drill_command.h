#pragma once

#include <string>

#include "cli/client.h"
#include "cli/stack_commands.h"

namespace kith {

/// Begins a drill, or follows the one that runs. 0: it has passed.
int drill_project(const AgentClient& agent, const StackChoice& choice);

}  // namespace kith
