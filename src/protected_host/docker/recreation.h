#pragma once

#include "protected_host/docker/docker_state.h"
#include "protected_host/effects.h"

namespace kith::protected_host {

/// Performs the effect, and gives its jobs with their IDs or errors.
[[nodiscard]] Result<std::vector<Creation>> recreate(DockerState& docker, const Create& order);

}  // namespace kith::protected_host
