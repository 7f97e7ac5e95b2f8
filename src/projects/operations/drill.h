#pragma once

// What a drill has found: src/projects/README.md.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"

namespace kith {

/// How well a TCP port answers; a later value is better.
enum class PortAnswer : uint8_t {
  kClosed,
  kAccepts,  ///< a connection, but sends nothing
  kSpeaks,   ///< another protocol than HTTP, or HTTP with a server error
  kServes,   ///< HTTP with a status below 500
};

struct DrillPort {
  std::string address;  ///< empty: that of the host which runs the project
  uint16_t number = 0;
  PortAnswer before = PortAnswer::kClosed;  ///< it must answer as well after each switch
  std::string site = {};                    ///< a host name to ask a proxy for
  uint16_t status = 0;                      ///< of its answer before the drill; 0: there was none
  bool operator==(const DrillPort&) const = default;
};
constexpr size_t kMaxDrillPorts = 32;
constexpr size_t kMaxDrillSites = 64;
constexpr uint16_t kHttps = 443;

/// The replicated record of a project's last drill. Only `home` changes it while the drill runs.
struct Drill {
  enum class Step : uint8_t { kLeaving, kCheckingStandby, kReturning, kCheckingHome, kDone };
  uint64_t id = 0;
  Step step = Step::kLeaving;
  NodeId home = {};
  NodeId standby = {};
  std::string home_name = {};
  std::string standby_name = {};
  std::vector<DrillPort> ports = {};
  WallTime started = {};
  WallTime ended = {};
  std::optional<Duration> outage_there = {};
  std::optional<Duration> outage_back = {};
  std::string error = {};    ///< empty: nothing has failed
  bool interrupted = false;  ///< by the loss or restart of one of its hosts
  bool operator==(const Drill&) const = default;
};

}  // namespace kith
