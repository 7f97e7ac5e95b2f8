#pragma once

#include "failover/storage.h"

namespace kith {

/// When the projects of a host that is protected in place go back to it after a failover.
class Homecoming {
 public:
  static constexpr Duration kFirstWait = std::chrono::minutes(5);
  /// Each return within this time of the last doubles the wait, up to this time.
  static constexpr Duration kMemory = std::chrono::hours(24);

  /// On the primary. `home`: none while that host cannot take tasks. `last_move`: null if there was
  /// none.
  void update(const CopySet& set, const TransferDoc* last_move, const NodeId& home, Instant now);
  [[nodiscard]] Instant due() const { return fit_since_ == kNever ? kNever : fit_since_ + wait_; }
  /// The move was asked for.
  void begun(Instant now);

 private:
  Instant fit_since_ = kNever;
  Instant last_return_ = Instant::min();
  Duration wait_ = kFirstWait;
};

}  // namespace kith
