#pragma once

#include <string>

#include "base/json_fwd.h"
#include "cli/client.h"

namespace kith {

/// kith runs a pinned image under a tag of its own, and Compose goes by the tag in the file. Makes
/// `name` mean the pinned image on this host, unless it means a newer one. `pin` may be null.
[[nodiscard]] Status tag_for_compose(const AgentClient& agent, const std::string& name,
                                     const Json& pin);

}  // namespace kith
