#pragma once

#include "cli/projects/lifecycle_commands.h"

namespace kith {

/// `kith down`: stops the project, and frees its ports, address and networks. Its services stay
/// without replicas, because their data, standbys and images are known by them.
int take_down(const AgentClient& agent, const StackChoice& stack, const LifecycleChoice& choice);

}  // namespace kith
