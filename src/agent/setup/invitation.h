#pragma once

#include <string>
#include <string_view>

#include "agent/config.h"

namespace kith::setup {

constexpr std::string_view kInvitationPrefix = "kith1-";
constexpr size_t kMaxInvitation = 16 * 1024;

/// A configuration file with the settings that `kith install` decides, where they are not defaults.
[[nodiscard]] std::string config_text(const Config& config);

/// One line with the key, `join` and the settings that all hosts share: docs/design/formats.md.
[[nodiscard]] std::string write_invitation(const Config& config);
/// Ignores blanks and line breaks, which terminals add. No error repeats the text.
[[nodiscard]] Result<Config> read_invitation(std::string_view text);

}  // namespace kith::setup
