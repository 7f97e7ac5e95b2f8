#pragma once

#include <functional>
#include <optional>
#include <string>

#include "copier/tree/changes.h"

namespace kith::copier {

/// What one link's rounds have met in one item, and what follows for the next ones. It does no I/O.
class ItemWatch {
 public:
  /// Reading it has failed. From the second time in a row it rests, so that the others get rounds.
  void failed(const Error& error, Instant now);
  /// Why it is not tried now.
  [[nodiscard]] std::optional<Error> resting(Instant now) const;
  [[nodiscard]] bool has_failed() const { return error_.has_value(); }
  void retry() { retry_at_ = Instant::min(); }
  /// A round cannot include it. Says whether the other items must stay at the standby's instant,
  /// because their newer writes may depend on ones that are lost. `lost_writes` is asked once,
  /// and the answer stands until a round has included the item.
  [[nodiscard]] bool holds_back(const std::function<bool()>& lost_writes);
  /// A round has included it. `idle`: no service ran.
  void captured(bool idle);

  /// It has changed while the services were frozen. Says whether to take the capture anyway.
  /// `outsider`: the container that may have written; empty if none is known.
  [[nodiscard]] bool accepts_race(const std::string& outsider, Instant now);
  /// The writer that has lately kept its captures from being of one instant; empty if none has.
  [[nodiscard]] std::string racer(Instant now) const;

  /// Whether the standby should keep what it has before it gets these changes.
  /// `stopped`: the services' last writes were sent before.
  [[nodiscard]] bool wants_keeping(const Changes::Moved& moved, bool stopped, Instant now);
  /// Before a brief round, many of which can share one `rm -r`. True: it takes a whole round.
  [[nodiscard]] bool may_be_wiped(const Changes::Moved& moved, Instant now);

 private:
  std::optional<Error> error_;
  Instant retry_at_ = Instant::min();
  Duration rest_{};
  std::optional<bool> holds_back_;
  Instant racing_since_ = kNever;
  Instant raced_until_ = Instant::min();
  std::string racer_;
  bool keeping_ = false;  ///< until the round has arrived
  bool kept_in_stop_ = false;
  Instant keep_again_at_ = Instant::min();
  int64_t removed_ = 0;  ///< by the brief rounds before `removed_until_`
  Instant removed_until_ = Instant::min();
};

}  // namespace kith::copier
