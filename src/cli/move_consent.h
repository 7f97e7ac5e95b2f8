#pragma once

#include <set>
#include <string>
#include <vector>

#include "cli/client.h"

namespace kith {

/// Prints what a move of these slots would discard, leave behind or displace, and asks at a
/// terminal. A script goes on unasked, unless the move is a rollback, as in DiscardedWrites, or
/// `leaves` projects that run. False: it has printed why not.
[[nodiscard]] bool consent_to_move(const AgentClient& agent, const std::vector<std::string>& slots,
                                   const std::string& node, bool no_copy, bool yes,
                                   const std::set<std::string>& leaves = {});

}  // namespace kith
