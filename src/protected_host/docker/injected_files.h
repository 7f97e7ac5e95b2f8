#pragma once

#include "protected_host/docker/docker_state.h"

namespace kith::protected_host {

/// Container::injected. Compose copies a config or secret with `content` or `environment` into a
/// container, and Docker does not list those. They are found by their targets in the Compose files,
/// or else by their times. A file of more than 1 MiB is left out.
[[nodiscard]] Result<std::vector<std::string>> injected_files(const DockerState& docker,
                                                              const Inspected& container);

}  // namespace kith::protected_host
