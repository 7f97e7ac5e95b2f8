#pragma once

#include <algorithm>
#include <chrono>

#include "base/instant.h"
#include "membership/swim.h"

namespace kith {

/// When the next reconcile pass runs, and whether membership has been calm before it.
class ReconcileSchedule {
 public:
  static constexpr Duration kCalm = std::chrono::seconds(2);
  /// Between two looks, and more in a larger cluster, where a look costs more: what comes meanwhile
  /// is looked at together. A change that comes alone is looked at in the moment.
  static constexpr Duration kLookPause = std::chrono::milliseconds(10);
  static constexpr Duration kLookPauseAMember = std::chrono::microseconds(250);

  explicit ReconcileSchedule(const Swim& members) : members_(members) {}

  void request() { dirty_ = true; }
  [[nodiscard]] bool requested() const { return dirty_; }
  void begin(Now now) {
    dirty_ = false;
    not_before_ = now.mono + pause();
  }
  [[nodiscard]] Instant not_before() const { return not_before_; }
  [[nodiscard]] Duration pause() const {
    const auto members = static_cast<int64_t>(members_.present_count());
    return std::max<Duration>(kLookPause, kLookPauseAMember * members);
  }

  /// Membership changed: healthy replicas stay where they are for kCalm.
  void disturb(Now now) { calm_at_ = now.mono + kCalm; }
  [[nodiscard]] bool calm(Now now) const { return now.mono >= calm_at_; }
  /// A disturbance has not been ended by `became_calm` yet.
  [[nodiscard]] bool disturbed() const { return calm_at_ != Instant::min(); }
  /// True once after each disturbance.
  bool became_calm(Now now) {
    if (!disturbed() || !calm(now)) return false;
    calm_at_ = Instant::min();
    return true;
  }

  [[nodiscard]] Instant next_deadline() const {
    return std::min(dirty_ ? not_before_ : kNever, disturbed() ? calm_at_ : kNever);
  }

 private:
  const Swim& members_;
  bool dirty_ = true;
  Instant not_before_ = Instant::min();
  Instant calm_at_ = Instant::min();
};

}  // namespace kith
