#pragma once

#include <string>

#include "cli/commands.h"

namespace kith {

/// `kith snapshot files`. `project` empty: that of this folder. `path` empty: all of it.
int list_snapshot_files(const AgentClient& agent, const std::string& project,
                        const std::string& snapshot, const std::string& path, bool second,
                        Format format);

}  // namespace kith
