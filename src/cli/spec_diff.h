#pragma once

#include <string>
#include <vector>

#include "base/json_fwd.h"

namespace kith {

/// What differs between two specs, one line each: `TaskTemplate.ContainerSpec.Image: "a" -> "b"`,
/// `+ ...Env[A]: "1"`, `- ...`. What says nothing (null, empty, false) is as if it were not there.
/// Elements of lists are told apart by what they are about, not by their place.
[[nodiscard]] std::vector<std::string> spec_diff(const Json& before, const Json& after);

}  // namespace kith
