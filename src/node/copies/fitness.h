#pragma once

#include <optional>
#include <string>
#include <vector>

#include "failover/storage.h"
#include "state/copier_io.h"

namespace kith {

/// Whether this host can run one set or take it over, and how far it is in giving the set up:
/// docs/design/failover.md. A failing application does not make its host unfit.
class Fitness {
 public:
  static constexpr Duration kPatience = std::chrono::seconds(30);
  /// While each write of the services adds to what a takeover loses.
  static constexpr Duration kPatienceWhileHeld = std::chrono::seconds(2);
  static constexpr Duration kProbeEvery = std::chrono::seconds(5);
  /// While the services write, since their clients notice a failed disk at once.
  static constexpr Duration kProbeBusyEvery = std::chrono::seconds(2);

  static constexpr const char* kSilence = "its disk or its copier does not answer";

  struct Facts {
    NodeId self;
    std::string cannot_start;   ///< why no container could start, apart from the disk
    bool runs = false;          ///< a container of the set
    bool stopped = false;       ///< it has no task left, and has sent what it can
    bool heir_at_work = false;  ///< a standby is taking over, and reports no trouble
    bool cannot_store = false;  ///< the disk of its data_dir
    std::string lost = {};      ///< why it cannot use one part of a unit, which a standby could run
    std::vector<std::string> complete = {};  ///< as in Unfit
  };

  /// The same for all idle sets, and for all busy ones, so that one pass sends all their probes.
  [[nodiscard]] Instant next_probe(Instant now) const {
    const Duration every = busy_ ? kProbeBusyEvery : kProbeEvery;
    return now + every - now.time_since_epoch() % every;
  }

  /// Also beside one that hangs: the copier then says whether a disk is the cause.
  [[nodiscard]] bool probe_due(Instant now) const {
    return unanswered_ < kMostProbes && now >= next_probe_;
  }
  /// Whether the copier holds back the writes of running containers: CopyLink::held.
  void set_held(bool held, Instant now);
  /// `copied`: the bytes that this host has sent of the set so far.
  void probe_sent(Instant now, int64_t copied);
  /// `end`: null if the copier has stopped, which says nothing about the disk.
  void probe_ended(const CopyJobEnd* end, Instant now);

  void update(const CopySet& set, const Facts& facts, Instant now);

  [[nodiscard]] const std::optional<Unfit>& unfit() const { return unfit_; }
  [[nodiscard]] bool silent(Instant now) const { return asked_at_ <= now - kPatience / 2; }
  [[nodiscard]] bool disk_failed() const { return disk_failed_; }
  /// It has given up with working disks, so only a standby that has its last writes may take over.
  [[nodiscard]] bool owes_last_round() const {
    return unfit_ && unfit_->stage != Unfit::Stage::kWatching && !disk_failed_;
  }
  /// False while a standby may be taking over without this host having heard of it.
  [[nodiscard]] bool may_start(Instant now) const { return now >= held_until_; }

 private:
  static constexpr int kMostProbes = 4;

  /// As in Unfit::failed.
  [[nodiscard]] std::vector<std::string> failed_users(const CopySet& set) const;

  int unanswered_ = 0;
  Instant asked_at_ = kNever;  ///< for the first time since the last answer
  Instant answered_at_ = Instant::min();
  Instant found_at_ = Instant::min();  ///< when a probe last found a new failure
  Instant sought_at_ = kNever;         ///< when that probe was first sent
  Instant failed_at_ = kNever;         ///< about when that failure began
  int64_t copied_ = 0;
  bool busy_ = false;
  bool disk_failed_ = false;
  bool writes_held_ = false;
  Instant next_probe_ = Instant::min();
  CopyJobEnd probed_;
  std::optional<Unfit> unfit_;
  Instant since_ = kNever;
  Instant held_until_ = Instant::min();
};

}  // namespace kith
