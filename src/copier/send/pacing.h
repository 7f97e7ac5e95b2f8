#pragma once

#include <algorithm>
#include <chrono>
#include <utility>

#include "state/copier_io.h"

namespace kith::copier {

/// The lag from which a longer freeze is the lesser harm. It comes before the standby is too old.
[[nodiscard]] inline Duration lag_for_long_freeze(const SendOrder& order) {
  constexpr Duration kUsual = std::chrono::minutes(1);
  return order.max_lag == Duration{} ? kUsual : std::min(kUsual, order.max_lag / 2);
}

/// How long a sender rests after a round. On average, pauses and reading take a small share of the
/// time, but the standby's lag takes precedence: docs/design/volumes.md.
class Pacing {
 public:
  struct Cost {
    Instant begun;
    Instant marked;  ///< the lag counts from here
    Instant ended;
    Duration pause{};
    Duration work{};  ///< processor time
  };

  /// The earliest start of the next round.
  [[nodiscard]] Instant after(const Cost& round, const SendOrder& order) {
    // The next round may take half as long again.
    const auto within = [&](Duration lag) {
      return round.marked + lag - (round.ended - round.begun) * 3 / 2;
    };
    const Duration brief = std::min(round.pause, kBriefPause);
    paid_at_ = std::max(paid_at_, round.begun - kMostCredit) +
               std::max(10 * brief + 100 * (round.pause - brief), 5 * round.work);
    // Only a takeover is worth frequent pauses of seconds, or pausing for over a tenth of the time.
    // A single one, or a wait for a slow disk, says nothing about the next round.
    const bool reads_long = std::min(round.pause, round.work) >= kLongPause;
    if (!std::exchange(read_long_, reads_long) || !reads_long)
      paid_at_ =
          std::min(paid_at_, std::max(within(std::max(3 * order.interval, kCurrentFor) * 3 / 4),
                                      round.begun + 10 * round.pause));
    // The lag also grows until a failure is noticed.
    if (order.max_lag != Duration{})
      paid_at_ = std::min({paid_at_, within(order.max_lag / 2), round.ended + order.max_lag / 3});
    return paid_at_;
  }

 private:
  /// About what a commit takes on a slow disk. A freeze has to wait for one.
  static constexpr Duration kBriefPause = std::chrono::milliseconds(100);
  static constexpr Duration kLongPause = std::chrono::seconds(2);
  /// Cheap rounds save up this much time for a costly one.
  static constexpr Duration kMostCredit = std::chrono::seconds(60);
  /// Beyond this and three intervals, a standby counts as lagging.
  static constexpr Duration kCurrentFor = std::chrono::seconds(30);

  bool read_long_ = false;            ///< in the last round's pause
  Instant paid_at_ = Instant::min();  ///< when the cost of the rounds so far is within its share
};

}  // namespace kith::copier
