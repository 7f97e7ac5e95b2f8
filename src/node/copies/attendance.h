#pragma once

#include "failover/policy.h"

namespace kith {

/// Whether this host was there for the others, as far as it can tell itself.
class Attendance {
 public:
  /// A host that has rejoined gives the owner of a set this long to do the same.
  static constexpr Duration kGrace = std::chrono::seconds(30);
  /// The same if its own copy is known to lack writes. A slow host boots within this.
  static constexpr Duration kBootTime = std::chrono::minutes(3);

  void set_unplugged(bool unplugged) { no_carrier_ = unplugged; }
  /// Its link is up, but leads nowhere. That counts as unplugged.
  void set_isolated(bool isolated) { isolated_ = isolated; }

  /// At least every second while the agent runs and has a part in a set.
  void update(std::span<const NodeView> nodes, Instant now);
  /// It has no part in any set, so the time until the next update is no stall.
  void pause() { attended_at_ = kNever; }

  [[nodiscard]] bool unplugged() const { return unplugged_; }
  /// Its start, or when it last regained its link or more of a quorum.
  [[nodiscard]] Instant rejoined_at() const { return rejoined_at_; }
  /// For how long before this update it was unplugged or did not run.
  [[nodiscard]] Duration away() const { return away_; }

 private:
  bool no_carrier_ = false;
  bool isolated_ = false;
  bool unplugged_ = false;
  std::optional<Quorum> quorum_;
  Instant rejoined_at_ = Instant::min();
  Instant attended_at_ = kNever;
  Duration away_{};
};

}  // namespace kith
