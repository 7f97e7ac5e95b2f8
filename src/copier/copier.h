#pragma once

#include <string>

namespace kith::copier {

/// `kith copier SOCKET`: serves the first agent that connects, and exits soon after that has gone.
/// Without an agent, SIGTERM makes it send a last round first. It then stops as by a crash, which
/// everything it does is safe against.
[[nodiscard]] int run_copier(const std::string& socket);

}  // namespace kith::copier
