#pragma once

#include "cli/projects/lifecycle_commands.h"

namespace kith {

/// `kith start --alone`. `yes`: the user has already confirmed that the other hosts are off.
int start_services_alone(const AgentClient& agent, const StackChoice& stack,
                         const LifecycleChoice& choice, bool yes);

}  // namespace kith
