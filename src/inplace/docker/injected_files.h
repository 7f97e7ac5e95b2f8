#pragma once

#include "inplace/docker/docker_state.h"

namespace kith::inplace {

/// Container::injected of a running container. Compose copies a config or secret with `content` or
/// `environment` into it, and Docker does not list those.
[[nodiscard]] Result<std::vector<std::string>> injected_files(const DockerState& docker,
                                                              const Observed& container);

}  // namespace kith::inplace
