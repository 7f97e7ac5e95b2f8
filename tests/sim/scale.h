#pragma once

#include "world.h"

namespace kith::sim {

/// The life of a large cluster, for `length` at least: all hosts start at once, run five services,
/// one in a hundred is lost with its work and comes back. Prints what each part took of time and
/// memory; one that does not come about in time is a violation.
void play_at_scale(World& world, Duration length);

}  // namespace kith::sim
