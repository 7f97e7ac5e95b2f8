#pragma once

#include <string>

#include "cli/commands.h"

namespace kith {

/// `kith snapshot verify`. `project` empty: all. `budget`: such as `5G`, or `all`; empty: the
/// default.
int verify_snapshots(const AgentClient& agent, const std::string& project,
                     const std::string& snapshot, const std::string& budget, bool second);

/// `3 days ago, 12%`, of a project's `verified` in GET /kith/v1/unattended.
[[nodiscard]] std::string verified_text(const Json& verified);

}  // namespace kith
