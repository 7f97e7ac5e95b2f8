#pragma once

// Finds what a plan warns of: projects/hosts/unit_warnings.h.

#include "projects/hosts/unit_warnings.h"
#include "protected_host/effects.h"

namespace kith::protected_host {

/// Of one project's containers.
[[nodiscard]] std::set<Caveat> caveats_of(Step& step, std::span<const Inspected* const> containers);
/// Those that have run for a while, and are not recorded.
[[nodiscard]] std::set<Caveat> passing_containers(const Step& step);

}  // namespace kith::protected_host
