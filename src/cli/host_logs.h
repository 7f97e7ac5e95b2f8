#pragma once

// `kith logs` for the containers of protected hosts, on whichever host they run.

#include <optional>
#include <string>
#include <vector>

#include "cli/commands.h"

namespace kith {

/// Each name is a project, a container, or a Compose service of the project of `stack`. None: all
/// of that project. Gives the exit status, or nothing if no protected host has what is meant.
[[nodiscard]] std::optional<int> show_protected_logs(const AgentClient& agent,
                                                     const StackChoice& stack,
                                                     const std::vector<std::string>& names,
                                                     const LogChoice& choice);

}  // namespace kith
