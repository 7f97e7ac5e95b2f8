#pragma once

#include <deque>

#include "base/ids.h"
#include "base/instant.h"

namespace kith {

/// The wall clocks of the peers that greeted this host last. They are carried forward on the
/// monotonic clock, so a step of this host's wall clock shows at once.
class PeerClocks {
 public:
  static constexpr size_t kMaxPeers = 4;
  static constexpr std::chrono::milliseconds kTolerance = std::chrono::seconds(30);
  /// A peer that has died must not outvote this host for long.
  static constexpr Duration kMemory = std::chrono::minutes(5);

  /// `theirs` is zero from an agent before 0.3.0.
  void heard(const NodeId& peer, WallTime theirs, Instant now);

  /// How far this host's clock is ahead. Zero unless more hosts agree on another time than on this
  /// host's, so neither of two hosts is ever skewed.
  [[nodiscard]] std::chrono::milliseconds skew(Now now) const;

 private:
  struct Reading {
    NodeId peer;
    WallTime wall;
    Instant at;
  };
  std::deque<Reading> readings_;  ///< the latest last
};

}  // namespace kith
