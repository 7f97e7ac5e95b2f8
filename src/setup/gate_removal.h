#pragma once

#include "agent/config.h"
#include "base/result.h"

namespace kith::setup {

/// For a host whose agent has ended. Removes the gate, and first the containers that are left here
/// from projects which have gone on elsewhere.
[[nodiscard]] Status remove_gate(const Config& config);

}  // namespace kith::setup
