#pragma once

#include <chrono>
#include <cstdint>

namespace kith {

/// How a host leaves its cluster.
enum class Leave : uint8_t {
  kStop,         ///< its work is handed over; who it is and what it knows stays in data_dir
  kKeepRunning,  ///< containers go on
  kClean,        ///< as kStop, and nothing that kith made stays on it
  kShutdown,     ///< its work is handed over, and it stays a member that is down
  kAgentStop,    ///< the same, but only for services whose standby would take over anyway
};

/// How long a host that leaves waits for its work to be healthy elsewhere. It counts from the end
/// of the last stop that it has waited for.
constexpr auto kMaxHandover = std::chrono::minutes(1);
/// How long it waits for containers to stop. systemd cuts a shutdown short after 30 minutes.
constexpr auto kLongestStop = std::chrono::minutes(25);
constexpr auto kLongestHandover = kLongestStop + kMaxHandover;

}  // namespace kith
