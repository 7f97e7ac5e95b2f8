#pragma once

#include <string>
#include <vector>

#include "compose/stack.h"

namespace kith {

/// A warning for each service that appears to discover containers through the host's Docker
/// socket, and so would see only one host without the label io.kith.docker-socket=cluster.
[[nodiscard]] std::vector<std::string> cluster_socket_hints(const compose::Stack& stack);

}  // namespace kith
