#pragma once

// The history as readers see it.

#include <string>
#include <vector>

#include "history/account.h"

namespace kith::history {

/// GET /kith/v1/history: the entries that last, or have ended within kKeptMs. `incidents`: the
/// newest first. Those that a user knows as one event are one entry.
[[nodiscard]] std::string history_json(const std::vector<Account>& incidents, int64_t now);

}  // namespace kith::history
