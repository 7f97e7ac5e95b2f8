#pragma once

#include <cstdint>
#include <string>

#include "base/json.h"
#include "cli/client.h"

namespace kith {

/// projects/places.h. An empty `to` or `viewer` is this host.
[[nodiscard]] Result<Json> ask_places(const AgentClient& agent, const std::string& name,
                                      const std::string& to = {}, const std::string& viewer = {});

/// Fails if the service, an element of those places, may have newer data than a move would bring.
[[nodiscard]] Status check_in_reach(const Json& place, const std::string& name);

/// Moves the project's data to this host without loss, and waits for no start. It leaves out the
/// services that cannot move.
[[nodiscard]] Status fetch_project_data(const AgentClient& agent, const std::string& name);

/// `kith move --stack`. With `home`, the host also becomes the home of the protected project.
int move_stack(const AgentClient& agent, const std::string& name, const std::string& node,
               bool home);

}  // namespace kith
