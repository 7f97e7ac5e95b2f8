#pragma once

#include <vector>

#include "cli/client.h"

namespace kith {

/// By service, the pin of its new image. `newer`: rows of /kith/v1/updates. This host pulls the
/// images with the user's logins, so a registry's refusal changes nothing.
[[nodiscard]] Result<Json> new_pins(const AgentClient& agent, const std::vector<Json>& newer);

}  // namespace kith
