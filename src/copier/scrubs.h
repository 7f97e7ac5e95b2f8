#pragma once

#include "copier/copy_host.h"

namespace kith::copier {

/// Runs the scrubbers, second readings and audits of one end of a link, within the host's budgets.
class Scrubs {
 public:
  /// The wait after which something may be due, if nothing is now.
  static constexpr Duration kIdle = std::chrono::seconds(5);

  /// All must outlive this. `trackers`: by item.
  Scrubs(CopyHost& host, const Items& items, const std::vector<TrackerHold>& trackers)
      : host_(host), items_(items), trackers_(trackers) {}

  /// Takes a step if one is due, and gives how long to wait for the next.
  [[nodiscard]] Result<Duration> advance();
  /// Reads everything now, at full speed.
  [[nodiscard]] Status run_all(const Session& session);
  /// A pass has dealt with all that the steps so far have found. Records the scrubs that are over.
  void settle();

 private:
  [[nodiscard]] Result<Duration> advance_scrub();
  [[nodiscard]] Result<Duration> advance_second_readings();
  [[nodiscard]] Status audit(size_t index);
  [[nodiscard]] Result<Scrubber::Step> step(size_t index);

  CopyHost& host_;
  const Items& items_;
  const std::vector<TrackerHold>& trackers_;
  size_t audited_ = 0;  ///< an item
  size_t reread_ = 0;   ///< an item
  Instant next_audit_;
  Instant next_reading_;
  Instant next_step_ = Instant::min();
  std::map<StorageItem, WallTime> ended_;
};

}  // namespace kith::copier
