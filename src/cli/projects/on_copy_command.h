#pragma once

#include "cli/stack_commands.h"

namespace kith {

/// `kith start --on-copy`
int start_project_on_copy(const AgentClient& agent, const StackChoice& choice, bool yes);

}  // namespace kith
