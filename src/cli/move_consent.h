#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "cli/client.h"

namespace kith {

enum class MoveConsent : uint8_t {
  kNone,           ///< the command has printed why not
  kKeepingWrites,  ///< nobody has agreed to a loss, should one arise before the move begins
  kDiscardingWrites,
};

/// Prints what a move of these slots would discard, leave behind or displace, and asks. A script
/// goes on unasked only if the move discards no write and `leaves` no project that runs.
[[nodiscard]] MoveConsent consent_to_move(const AgentClient& agent,
                                          const std::vector<std::string>& slots,
                                          const std::string& node, bool no_copy, bool yes,
                                          const std::set<std::string>& leaves = {});

}  // namespace kith
