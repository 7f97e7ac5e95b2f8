#pragma once

#include <cstddef>

#include "world.h"

namespace kith::sim {

/// By its agent's catalog, the host's tasks reserve more memory than it has, and one of them is
/// more important than the service.
[[nodiscard]] bool is_crowded_out(const World& world, size_t host, const ServiceDoc& service);

/// No host that the slot can use would have room for it without its less important containers.
[[nodiscard]] bool lacks_room(const World& world, const Node& viewer, const ServiceDoc& service,
                              const SlotKey& slot);

}  // namespace kith::sim
