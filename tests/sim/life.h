#pragma once

#include "chaos.h"

namespace kith::sim {

/// The hosts of a life: the home, its standby and a witness.
constexpr size_t kHostsOfALife = 3;

/// Months in the life of a host that is protected in place: README.md. Each fault of the schedule
/// is one step. It ends at the first violation, and gives the time when the steps began.
Duration play_life(World& world, const RunShape& shape);

}  // namespace kith::sim
