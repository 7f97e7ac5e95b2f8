#pragma once

#include <cstdint>

#include "state/backlog.h"

namespace kith::copier {

/// Measures what one connection has yet to send. Rounds that keep up show no backlog, so they cost
/// no report to the agent.
class BacklogMeter {
 public:
  /// A round has a backlog once it has taken this long.
  static constexpr Duration kShowsAfter = std::chrono::seconds(3);

  /// What a pass is about to read.
  struct Work {
    int64_t bytes = 0;
    int64_t growth = 0;  ///< of those, in new files or at the end of old ones
    bool first_copy = false;
    bool unwatched = false;
    bool link_was_slow = false;  ///< the last pass has mostly waited for it
  };

  void begin_round(Instant now);
  void begin_pass(const Work& work, Instant now);
  /// False unless `backlog` is due to be shown, which it is once a second.
  [[nodiscard]] bool advance(int64_t read, int64_t sent, Instant now);
  void end_round(Instant now);
  /// Nothing flows until the next pass.
  void stall(Backlog::Cause cause);

  [[nodiscard]] const Backlog& backlog() const { return backlog_; }

 private:
  [[nodiscard]] int64_t done() const;

  Backlog backlog_;
  Backlog::Cause cause_ = Backlog::Cause::kNone;  ///< of the round's largest pass
  Instant round_begun_;
  int64_t largest_ = 0;
  // Of the pass:
  Instant pass_begun_;
  int64_t total_ = 0;
  int64_t read_ = 0;
  int64_t sent_ = 0;
  bool long_pass_ = false;
  // Of the last measurement:
  Instant measured_at_;
  int64_t measured_ = 0;
  double rate_ = 0;
};

}  // namespace kith::copier
