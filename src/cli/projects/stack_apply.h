#pragma once

// Carries a stack's plan out. Both print their steps, and return the exit status.

#include "cli/projects/stack_adopt.h"
#include "cli/stack_commands.h"
#include "cli/stack_plan.h"

namespace kith {

int apply_plan(const AgentClient& agent, const StackChoice& choice, const compose::Stack& stack,
               StackPlan& plan);

/// Either the stack runs afterwards, or the project does again.
int adopt_project(const AgentClient& agent, const StackChoice& choice, const compose::Stack& stack,
                  StackPlan& plan, ComposeProject& project);

}  // namespace kith
