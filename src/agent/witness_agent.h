#pragma once

#include "agent/config.h"

namespace kith {

/// Runs the agent of a host with `witness: on` until a signal ends it. Started as root, it gives
/// that up before it reads anything from the network.
[[nodiscard]] Status run_witness(const Config& config);

}  // namespace kith
