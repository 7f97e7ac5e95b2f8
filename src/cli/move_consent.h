#pragma once

#include <string>
#include <vector>

#include "cli/client.h"

namespace kith {

/// Prints what a move of these slots would discard, leave behind or displace, and asks at a
/// terminal. A script goes on unasked, unless the move is a rollback: see DiscardedWrites. False:
/// it has printed why not.
[[nodiscard]] bool consent_to_move(const AgentClient& agent, const std::vector<std::string>& slots,
                                   const std::string& node, bool no_copy, bool yes);

}  // namespace kith
