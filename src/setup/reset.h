#pragma once

#include <string>

#include "agent/config.h"

namespace kith::setup {

/// Makes the host, whose agent is stopped, a new and empty one. Its identity and state move to a
/// folder in data_dir. Its containers are renamed, so that no agent takes them for its tasks.
/// Returns what to tell the user. After a failure it can be repeated.
[[nodiscard]] Result<std::string> set_state_aside(const Config& config);

}  // namespace kith::setup
