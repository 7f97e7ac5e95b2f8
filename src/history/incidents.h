#pragma once

// The history as readers see it.

#include <string>
#include <vector>

#include "history/account.h"

namespace kith::history {

/// The two sides of a partition lose each other within this time, by their own clocks.
constexpr int64_t kAtOnceMs = 60'000;

/// One account for each incident, the newest first. The order of `accounts` does not matter.
[[nodiscard]] std::vector<Account> incidents_of(const std::vector<Account>& accounts);
/// GET /kith/v1/history: those that last, or have ended within kKeptMs.
[[nodiscard]] std::string history_json(const std::vector<Account>& incidents, int64_t now);

}  // namespace kith::history
