#pragma once

#include <optional>
#include <string>

#include "failover/storage.h"
#include "state/copier_io.h"

namespace kith {

/// Whether this host can run one set or take it over, and how far it is in giving the set up:
/// docs/design/failover.md. A failing application does not make its host unfit.
class Fitness {
 public:
  static constexpr Duration kPatience = std::chrono::seconds(30);
  static constexpr Duration kProbeEvery = std::chrono::seconds(5);

  struct Facts {
    NodeId self;
    std::string cannot_start;   ///< why no container could start, apart from the disk
    bool runs = false;          ///< a container of the set
    bool stopped = false;       ///< it has no task left, and has sent what it can
    bool heir_at_work = false;  ///< a standby is taking over, and reports no trouble
  };

  /// The same for all sets, so that one pass sends all probes.
  [[nodiscard]] static Instant next_probe(Instant now) {
    return now + kProbeEvery - now.time_since_epoch() % kProbeEvery;
  }

  [[nodiscard]] bool probe_due(Instant now) const { return !asked_at_ && now >= next_probe_; }
  void probe_sent(Instant now) { asked_at_ = now; }
  /// `end`: null if the copier has stopped, which says nothing about the disk.
  void probe_ended(const CopyJobEnd* end, Instant now);

  void update(const CopySet& set, const Facts& facts, Instant now);

  [[nodiscard]] const std::optional<Unfit>& unfit() const { return unfit_; }
  /// False while a standby may be taking over without this host having heard of it.
  [[nodiscard]] bool may_start(Instant now) const { return now >= held_until_; }

 private:
  std::optional<Instant> asked_at_;
  Instant next_probe_ = Instant::min();
  CopyJobEnd probed_;
  std::optional<Unfit> unfit_;
  Instant since_ = kNever;
  Instant held_until_ = Instant::min();
};

}  // namespace kith
