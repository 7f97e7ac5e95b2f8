#pragma once

#include <string>

#include "cli/client.h"

namespace kith {

/// The network of that name, as inspected; null if there is none. Docker's own lookup also matches
/// the start of an ID, so it may answer with another network for a name such as `db`.
[[nodiscard]] Result<Json> network_named(const AgentClient& agent, const std::string& name,
                                         const std::string& query = {});

}  // namespace kith
