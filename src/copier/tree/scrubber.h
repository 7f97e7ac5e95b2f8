#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "copier/tree/changes.h"

namespace kith::copier {

/// Goes through a manifest in small steps between rounds, and compares it with the disk. What
/// differs is left to the next pass. A scrub reads every file, and goes on after a restart. A sweep
/// compares only stamps, for the few changes that cause no event.
class Scrubber {
 public:
  /// Only if the tree has changed since the last one, or a primary has hard links from outside, so
  /// that an idle disk can sleep.
  static constexpr Duration kSweepEvery = std::chrono::hours(1);

  struct Step {
    int64_t cost = 0;       ///< in bytes, with an allowance for each name
    bool verified = false;  ///< a scrub has ended
  };

  Scrubber(Changes& changes, Now now);

  /// Begins what is due, and says whether there is a step to take. `interval`: zero for no scrubs.
  [[nodiscard]] bool busy(Now now, Duration interval);
  /// From the first name, whatever was under way.
  void begin_scrub();
  /// Reads about one chunk. The manifest must have no uncommitted changes.
  [[nodiscard]] Result<Step> step(const Root& root, Now now);

 private:
  enum class Phase : uint8_t { kIdle, kSweep, kScrub };

  /// False: the file has further chunks.
  [[nodiscard]] bool read_chunk(const Manifest::Row& row, const Name& name, Step& step);
  void save(Now now);

  Changes& changes_;
  Manifest& manifest_;
  Phase phase_ = Phase::kIdle;
  std::optional<std::string> done_;  ///< the last name that is finished
  std::string reading_;
  uint64_t chunk_ = 0;  ///< of `reading_`
  WallTime scrubbed_;
  Instant swept_at_;
  Hash128 swept_;
  Instant saved_at_;
};

}  // namespace kith::copier
