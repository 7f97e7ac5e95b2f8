#pragma once

#include <string>

namespace kith::volumes {

/// `kith copier SOCKET`: serves the first agent that connects, and exits soon after that has gone.
/// It is only ever stopped as by a crash, which everything it does is safe against.
[[nodiscard]] int run_copier(const std::string& socket);

}  // namespace kith::volumes
