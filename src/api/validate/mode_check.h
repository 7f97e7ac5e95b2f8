#pragma once

#include "api/error.h"
#include "base/json_fwd.h"

namespace kith {

/// Fills in what a client left out of a service's `Mode`.
void normalise_mode(Json& spec);

/// The `Mode` of a service's spec, and of a job what goes with it. After `normalise_mode`.
[[nodiscard]] Answer<void> check_mode(const Json& spec);

}  // namespace kith
