#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <tuple>

#include "overlay/plan/overlay_view.h"

namespace kith {

/// Decides when a container of another host is gone, so that connections to it must end:
/// src/overlay/nat/README.md, "Connections to a lost task".
class LostContainers {
 public:
  /// Without a replacement a reset gains little, and TCP outlasts a short outage.
  static constexpr Duration kWithoutReplacement = std::chrono::seconds(30);
  /// How long a container is pinged after its host has stopped reporting it.
  static constexpr Duration kPingEnded = std::chrono::seconds(5);
  /// So long after a host has returned, what starts there may be what a reboot ended.
  static constexpr Duration kBooting = std::chrono::minutes(10);

  /// Returns each loss once. Call it when the view changes, and at `next_deadline`.
  [[nodiscard]] LostAddresses update(const OverlayView& view, Instant now);
  /// Addresses that need a verdict in `view.reach`.
  [[nodiscard]] std::set<Ipv4> to_ping() const;
  [[nodiscard]] Instant next_deadline() const { return due_; }

 private:
  enum class Cause : uint8_t { kHostDead, kEnded };
  struct Missing {
    Cause cause;
    Instant until;
  };
  using Key = std::tuple<NodeId, Ipv4, uint64_t>;  ///< with Attached::container

  void find_ended(const OverlayView& view, Instant now);
  void follow_hosts(const OverlayView& view, Instant now, LostAddresses& out);
  void judge(const OverlayView& view, Instant now, LostAddresses& out);

  RecordsByHost known_;
  std::map<Key, Missing> missing_;  ///< at most one for each attachment that was in a record
  std::set<NodeId> dead_;
  std::map<NodeId, Instant> returned_;  ///< when a dead host came back
  Instant due_ = kNever;
};

}  // namespace kith
