#pragma once

#include <map>
#include <string>
#include <vector>

#include "cli/client.h"
#include "cli/stack_plan.h"

namespace kith {

/// Where a stack's services would run, as the agent works it out from every host's storage.
struct StackPlacement {
  std::string table;                ///< for people
  std::vector<std::string> faults;  ///< each with its file and line; nothing may be deployed
  std::vector<std::string> warnings;
};

/// The plan's services as the agent can place them before they exist: a list of strings.
[[nodiscard]] Json draft_specs(const StackPlan& plan);

/// `replaced`: the containers of this host that the deployment stops or has stopped, by id, each
/// with the service that takes its place. Changes nothing.
[[nodiscard]] Result<StackPlacement> place_stack(
    const AgentClient& agent, const compose::Stack& stack, const StackPlan& plan,
    const std::map<std::string, std::string>& replaced);

}  // namespace kith
