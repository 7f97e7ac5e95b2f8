#pragma once

// `kith update` for a stack or a service. They roll to their new images, as in a deploy.

#include <string>
#include <vector>

#include "cli/update_command.h"

namespace kith {

/// `stack`: empty for one service that is in none. `newer`: their rows of POST /kith/v1/updates.
[[nodiscard]] Status update_services(const AgentClient& agent, const std::string& stack,
                                     const std::vector<Json>& newer, const UpdateChoice& choice);

}  // namespace kith
