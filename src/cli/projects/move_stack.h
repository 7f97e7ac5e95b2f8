#pragma once

#include <cstdint>
#include <string>

#include "base/json.h"
#include "cli/client.h"
#include "projects/operations/operation.h"

namespace kith {

/// projects/places.h. An empty `to` or `viewer` is this host.
[[nodiscard]] Result<Json> ask_places(const AgentClient& agent, const std::string& name,
                                      const std::string& to = {}, const std::string& viewer = {});

/// To the host of those places.
[[nodiscard]] MoveOrder move_order(const Json& places);

/// Moves the project's data to this host without loss, and waits for no start. It leaves out the
/// services that cannot move.
[[nodiscard]] Status fetch_project_data(const AgentClient& agent, const Operation& within);

/// `kith move --stack`. With `home`, the host also becomes the home of the protected project.
/// `leaves`: as in TransferDoc. The user is asked about them.
int move_stack(const AgentClient& agent, const std::string& name, const std::string& node,
               bool home, bool yes, const std::set<std::string>& leaves = {});

}  // namespace kith
