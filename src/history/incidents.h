#pragma once

// Merges the accounts of all hosts.

#include <vector>

#include "history/account.h"

namespace kith::history {

/// The two sides of a partition lose each other within this time, by their own clocks.
constexpr int64_t kAtOnceMs = 60'000;

[[nodiscard]] bool at_once(const Account& one, const Account& other);
/// Keeps the better times of each outage, and the worse loss.
void add_account(Account& incident, const Account& other);
/// One account for each incident, the newest first. The order of `accounts` does not matter.
[[nodiscard]] std::vector<Account> incidents_of(const std::vector<Account>& accounts);

}  // namespace kith::history
