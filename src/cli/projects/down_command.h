#pragma once

#include <string>

#include "cli/projects/lifecycle_commands.h"

namespace kith {

/// `kith down`: stops the project, and frees its ports, address and networks. Its services stay
/// without replicas, because their data, standbys and images are known by them.
int take_down(const AgentClient& agent, const StackChoice& stack, const LifecycleChoice& choice);

struct DeployedService;
/// Of one that is stopped.
[[nodiscard]] Status take_service_down(const AgentClient& agent, const DeployedService& service);

/// Returns once this host's Docker has none of them either, so that Compose can create its own.
[[nodiscard]] Status remove_stack_networks(const AgentClient& agent, const std::string& name);

}  // namespace kith
