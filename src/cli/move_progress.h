#pragma once

#include <string>

#include "cli/client.h"

namespace kith {

/// Says what happens to the slot's data, and waits until that is on its new host. `data`: that part
/// of the answer to the move.
[[nodiscard]] Status follow_transfer(const AgentClient& agent, const std::string& slot,
                                     const std::string& node, const Json& data);

}  // namespace kith
