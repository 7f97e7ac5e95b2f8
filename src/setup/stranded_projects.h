#pragma once

#include "base/result.h"
#include "cli/client.h"

namespace kith::setup {

/// Fails, with the commands that resolve it, if a project needs this host: for its data, for a
/// majority, or because no other host runs containers.
[[nodiscard]] Status check_strands_no_project(const AgentClient& agent);

}  // namespace kith::setup
