#pragma once

// What a Compose project keeps when kith runs it, and what it cannot keep.

#include <string>
#include <vector>

#include "cli/projects/stack_adopt.h"
#include "cli/stack_plan.h"

namespace kith {

/// Labels each service with the host name that it has in kith or had under Compose. A new service
/// with one replica gets one that depends only on its name.
[[nodiscard]] Status keep_host_names(const AgentClient& agent, const ComposeProject& project,
                                     compose::Stack& stack);
/// A deployed service without that label gets the name of its container with its next update.
void pin_host_names(const AgentClient& agent, StackPlan& plan);

/// Fails if a service would start with another project's `container_name` on that project's data.
[[nodiscard]] Status check_container_names(const AgentClient& agent, const ComposeProject& project,
                                           const compose::Stack& stack);

/// What the adoption changes for scripts, tools and settings, one line each.
[[nodiscard]] std::vector<std::string> adoption_changes(const AgentClient& agent,
                                                        const ComposeProject& project,
                                                        const compose::Stack& stack);
/// The services that give a protected project the long lease, one line each. `mounts` are those of
/// the agent's plan for its protection.
[[nodiscard]] std::vector<std::string> failover_delays(const StackPlan& plan, const Json& mounts);

}  // namespace kith
