#pragma once

// One private file with all that new hosts need to restore: docs/design/formats.md.

#include <optional>
#include <string>

#include "base/json_fwd.h"
#include "cli/commands.h"

namespace kith {

/// Whether that text was given as an env file, and is meant to be a recovery file.
[[nodiscard]] bool is_recovery_file(std::string_view text);
/// The setting in it, as the agent takes it. No error quotes the content.
[[nodiscard]] Result<Json> read_recovery_file(const std::string& path, std::string_view text);

/// Of the cluster's setting. It replaces only a recovery file of the same repository. `-` is
/// standard output.
[[nodiscard]] Status write_recovery_file(const AgentClient& agent, const std::string& path,
                                         bool second);
/// Asks on a terminal, and otherwise prints the command.
[[nodiscard]] Status offer_recovery_file(const AgentClient& agent, bool second);

}  // namespace kith
