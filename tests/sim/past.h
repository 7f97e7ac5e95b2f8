#pragma once

#include "world.h"

namespace kith::sim {

/// Months in the life of a cluster, drawn from the world's seed. Users create and remove objects on
/// any host. Hosts start alone, stay away for 100 days, return from a backup, are cloned, boot in
/// 1970, come from another cluster, or are removed. The calendar jumps, so `length` counts only the
/// time that agents run. The checker `objects` judges. Returns when the life began.
Duration play_past(World& world, Duration length);

}  // namespace kith::sim
