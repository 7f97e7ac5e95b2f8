#pragma once

#include "cli/client.h"
#include "cli/stack_commands.h"

namespace kith {

/// `kith eject`: see README.md here. 0: `docker compose up -d` on this host starts the project
/// on its newest data.
int eject_project(const AgentClient& agent, const StackChoice& choice, bool yes);

}  // namespace kith
