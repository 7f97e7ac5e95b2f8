#pragma once

#include <functional>

#include "base/result.h"

namespace kith {

/// Calls `visit` inside the network namespace of each container on an overlay network, on a
/// temporary thread, and waits for that. Asks only the kernel, so it works while Docker hangs.
[[nodiscard]] Status in_overlay_containers(const std::function<void()>& visit);

}  // namespace kith
