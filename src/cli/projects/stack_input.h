#pragma once

#include "cli/client.h"
#include "cli/stack_commands.h"
#include "compose/stack.h"

namespace kith {

/// What the command line, the environment and the working directory say.
[[nodiscard]] Result<compose::StackInput> stack_input(const StackChoice& choice);

/// Reads the Compose project for this cluster. An agent that does not answer is no fault yet, so
/// that a file can be checked without one.
[[nodiscard]] Result<compose::Stack> read_stack(const AgentClient& agent,
                                                const StackChoice& choice);
/// Even one that cannot be read or has a fault.
[[nodiscard]] bool has_compose_file(const StackChoice& choice);

}  // namespace kith
