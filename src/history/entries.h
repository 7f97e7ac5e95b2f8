#pragma once

// The history as readers see it.

#include <map>
#include <string>
#include <vector>

#include "history/account.h"

namespace kith::history {

/// A part of the history. The default is all of it.
struct Selection {
  int64_t since = 0;      ///< entries that had ended by then are left out
  std::string name = {};  ///< of a project, a service or a host; empty: any
  std::string unit = {};  ///< the stored name of such a protected host; empty: it is no host
  /// Of each service that exists. That of a removed one shows only in its name.
  std::map<std::string, std::string> stacks = {};
};

/// GET /kith/v1/history: the entries that last, or have ended within kKeptMs. `incidents`: the
/// newest first. Those that a user knows as one event are one entry.
[[nodiscard]] std::string history_json(const std::vector<Account>& incidents, int64_t now,
                                       const Selection& selection = {});
/// GET /kith/v1/downtime: for how long at least one of the selected outages has lasted.
[[nodiscard]] std::string downtime_json(const std::vector<Account>& incidents, int64_t now,
                                        const Selection& selection);
/// Whether any entry concerns that name, whatever its time.
[[nodiscard]] bool mentions(const std::vector<Account>& incidents, const Selection& selection);

}  // namespace kith::history
