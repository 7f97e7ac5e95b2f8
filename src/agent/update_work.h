#pragma once

// What an update asks of this host's Docker and Docker Compose: src/projects/README.md.

#include <string>

#include "projects/operations/steps.h"

namespace kith {

/// It blocks, and can be repeated. `socket` is the agent's, and `docker_socket` Docker's.
[[nodiscard]] Result<std::string> do_update_work(const std::string& socket,
                                                 const std::string& docker_socket,
                                                 const op::UpdateWork& work);

}  // namespace kith
