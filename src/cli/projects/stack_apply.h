#pragma once

#include <optional>

#include "cli/projects/stack_adopt.h"
#include "cli/projects/stack_protection.h"
#include "cli/stack_commands.h"
#include "cli/stack_plan.h"

namespace kith {

/// Stores the protection, takes over from Compose if that is in the way, makes the changes in
/// order, and waits for the services. The agent undoes an adoption that fails. Returns the exit
/// status.
int apply_plan(const AgentClient& agent, const StackChoice& choice, const compose::Stack& stack,
               StackPlan& plan, const ComposeProject& project,
               const std::optional<StackProtection>& protection);

}  // namespace kith
