#pragma once

#include <cstdint>
#include <optional>

#include "base/instant.h"
#include "volumes/tree/imager.h"

namespace kith::volumes {

/// Which files a pass reads again although their stamps have not moved: docs/design/volumes.md.
class Rechecks {
 public:
  /// How long a store to a mapped page may take after it has moved the stamp.
  static constexpr Duration kLongestStall = std::chrono::seconds(10);
  /// How often the rounds of a standby look for such stores.
  static constexpr Duration kStallInterval = std::chrono::seconds(30);

  explicit Rechecks(Now now);

  /// The manifest is new, so every file is yet to be read.
  void restart(Now now);
  /// For a round of a standby. `all`: every file.
  [[nodiscard]] Imager::Pass for_round(Now now, bool all);
  /// For a pass of a move, while the service runs.
  [[nodiscard]] Imager::Pass for_move(Now now);
  /// For the last round of a move, after the service has stopped.
  [[nodiscard]] Imager::Pass for_handover(Now now) const;
  /// What the latest pass has read stays in the manifest.
  void commit() { committed_ = pending_; }

 private:
  [[nodiscard]] WallTime unconfirmed_from(Now now) const;

  /// A file whose ctime is kLongestStall before this, or older, was read after any stall.
  Now committed_;
  Now pending_;
  std::optional<Duration> offset_;  ///< of the wall clock, to notice a step
  Instant next_share_;
  uint64_t hour_ = 0;
};

}  // namespace kith::volumes
