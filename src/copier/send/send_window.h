#pragma once

#include <algorithm>
#include <deque>

#include "base/instant.h"

namespace kith::copier {

/// How much of a large transfer may be on its way. TCP alone fills every queue on the path, and
/// each message of a small round then waits behind that. This allows what the link has lately
/// delivered in two round trips and 40 ms, so the transfer also shrinks when other connections
/// send.
class SendWindow {
 public:
  static constexpr uint64_t kLeast = 128 << 10;

  /// The shortest one counts.
  void note_round_trip(Duration time) { round_trip_ = std::min(round_trip_, time); }

  /// `delivered`: all bytes that the other host has acknowledged by `now`.
  [[nodiscard]] uint64_t limit(Instant now, uint64_t delivered) {
    using std::chrono::milliseconds;
    const Instant since = now - 2 * round_trip_ - milliseconds(40);
    while (!samples_.empty() && samples_.front().at < since) samples_.pop_front();
    if (samples_.empty() || now >= samples_.back().at + milliseconds(1))
      samples_.push_back({now, delivered});
    return kLeast + delivered - samples_.front().delivered;
  }

 private:
  struct Sample {
    Instant at;
    uint64_t delivered;
  };
  Duration round_trip_ = std::chrono::seconds(1);
  std::deque<Sample> samples_;
};

}  // namespace kith::copier
