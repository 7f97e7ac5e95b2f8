#pragma once

#include "world.h"

namespace kith::sim {

/// Half of its voters or more have lost their disks, and their identities with them. No host can
/// get its lease until a user has removed them and created the service again.
[[nodiscard]] bool outvoted(const World& world, const Node& node, const ServiceDoc& service);

}  // namespace kith::sim
