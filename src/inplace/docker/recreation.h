#pragma once

#include "inplace/docker/docker_state.h"
#include "inplace/effects.h"

namespace kith::inplace {

/// Performs the effect, and gives its jobs with their IDs or errors. `address`: this host's.
[[nodiscard]] Result<std::vector<Creation>> recreate(DockerState& docker, const Create& order,
                                                     const std::string& address);

}  // namespace kith::inplace
