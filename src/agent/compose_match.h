#pragma once

#include "base/json_fwd.h"

namespace kith {

/// For a container whose hash cannot be compared with Compose's: whether it has the service's
/// image, command, user, labels, variables, mounts and ports. `config` is the JSON of `docker
/// compose config`.
[[nodiscard]] bool matches_compose(const Json& config, const Json& service, const Json& inspected);

}  // namespace kith
