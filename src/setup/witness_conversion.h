#pragma once

// Makes a member without Docker a witness. These calls block.

#include <string>

#include "agent/config.h"
#include "setup/init_system.h"

namespace kith::setup {

/// Why this host stays a member; empty if it need not. `asked`: the user accepts that it will
/// neither relay nor alert.
[[nodiscard]] std::string why_stay_member(const Config& config, bool asked);

/// Has the cluster await this host's successor, stops its agent, replaces the key in its
/// configuration, and erases its state.
[[nodiscard]] Status give_up_membership(const Config& config, const InitSystem& init);

}  // namespace kith::setup
