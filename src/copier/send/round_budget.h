#pragma once

#include <algorithm>
#include <chrono>

#include "base/instant.h"

namespace kith::copier {

/// Decides whether a write may start a round before its time. Every round spends one, and each
/// interval gives one back. So a steady writer gets the timer's rounds and no others.
class RoundBudget {
 public:
  static constexpr int kMostRounds = 3;
  /// A longer interval is meant to spare a disk, such as an SD card.
  static constexpr Duration kLongestInterval = std::chrono::seconds(1);

  [[nodiscard]] static bool exists_for(Duration interval) { return interval <= kLongestInterval; }

  /// The timer's rounds come anyway, so it can be overdrawn, by one.
  void spend(Instant now, Duration interval) {
    full_at_ = std::min(std::max(full_at_, now) + interval, now + (kMostRounds + 1) * interval);
  }
  [[nodiscard]] bool has_round(Instant now, Duration interval) const {
    return exists_for(interval) && full_at_ <= now + (kMostRounds - 1) * interval;
  }

 private:
  Instant full_at_ = Instant::min();
};

}  // namespace kith::copier
