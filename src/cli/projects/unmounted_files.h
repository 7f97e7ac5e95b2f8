#pragma once

#include <string>
#include <vector>

#include "base/json.h"

namespace kith {

/// What a container has written outside its mounts, and its successor would lack. PID files,
/// known caches and logs do not count. `changes` and `inspected` are Docker's answers about it, and
/// `spec` is the service that replaces it.
[[nodiscard]] std::vector<std::string> unmounted_files(const Json& changes, const Json& inspected,
                                                       const Json& spec);

}  // namespace kith
