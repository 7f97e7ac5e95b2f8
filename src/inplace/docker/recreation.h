#pragma once

#include "inplace/docker/docker_state.h"
#include "inplace/effects.h"

namespace kith::inplace {

/// Performs the effect, and gives its jobs with their IDs or errors.
[[nodiscard]] Result<std::vector<Creation>> recreate(DockerState& docker, const Create& order);

}  // namespace kith::inplace
