#pragma once

#include <string>
#include <vector>

#include "volumes/tree/freezer.h"
#include "volumes/tree/imager.h"

namespace kith::volumes {

/// How much processor time this thread has used.
[[nodiscard]] Duration thread_time();

/// Takes images of trees that are being written to, each as of one instant. It freezes the writers
/// only if passes without that keep finding changes, and only briefly unless the image is overdue.
class InstantImager {
 public:
  static constexpr Duration kShortPause = std::chrono::milliseconds(10);
  static constexpr Duration kPauseBudget = std::chrono::milliseconds(100);

  /// What the owner of a round does for it.
  class Owner {
   public:
    virtual ~Owner() = default;
    /// Before each attempt. The instant lies after the last call.
    [[nodiscard]] virtual Status attempt() { return {}; }
    /// The freezers of all that write to the trees now.
    [[nodiscard]] virtual Result<std::vector<std::string>> writers() = 0;
    /// The manifest is the trees as of `at`. False asks for a later instant.
    [[nodiscard]] virtual Result<bool> taken(Instant /*at*/) { return true; }
    [[nodiscard]] virtual Status sleep(Duration time) = 0;
    virtual void paused(Duration /*time*/) {}
  };

  /// What was read during a pause and does not fit in memory goes to a file in `spill_folder`.
  InstantImager(const Freezer& freezer, std::string spill_folder)
      : freezer_(freezer), spill_folder_(std::move(spill_folder)) {}

  /// Sends all but the manifest's pending entries. From `overdue` on it accepts a long pause.
  /// `first`: what its first pass reads again.
  [[nodiscard]] Status take(Imager& imager, OpSink& sink, Owner& owner, Instant overdue,
                            const Imager::Pass& first = {});

 private:
  [[nodiscard]] Status settling_pass(Imager& imager, OpSink& sink, const Imager::Pass& how);
  [[nodiscard]] Result<bool> frozen_pass(Imager& imager, OpSink& sink, Owner& owner,
                                         int64_t budget);
  [[nodiscard]] int64_t readable_in(Duration time) const;

  const Freezer& freezer_;
  std::string spill_folder_;
  double bytes_per_second_ = 200e6;  ///< of reading and hashing; a small computer's until measured
};

}  // namespace kith::volumes
