#pragma once

#include <set>
#include <string>

#include "base/result.h"

namespace kith {

/// The IDs of the networks that Docker has stored below its data root, as of its last commit.
/// Swarm's networks are not among them. It takes no lock, and fails if Docker wrote meanwhile.
[[nodiscard]] Result<std::set<std::string>> stored_network_ids(const std::string& docker_root);

}  // namespace kith
