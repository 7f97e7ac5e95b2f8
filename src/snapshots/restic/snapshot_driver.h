#pragma once

#include "snapshots/restic/repository_upkeep.h"
#include "snapshots/restic/snapshot_taker.h"

namespace kith {

class WeeklyVerification;

/// Begins what is due on this host for one repository. Without a setting it has no timer.
class SnapshotDriver {
 public:
  static constexpr size_t kMaxTakers = 16;

  SnapshotDriver(Loop& loop, Cluster& cluster, LocalParts& parts, bool second);

  /// For a user. The snapshot goes on if they stop listening.
  [[nodiscard]] Status take(const std::string& project, SnapshotKind kind, SnapshotSink sink);
  void wake();

 private:
  void tick();
  void cancel_unwanted(const std::string& repository_id, bool active);
  void begin_snapshot(const SnapshotSetting& setting, const SnapshotLog& log, Now now);
  [[nodiscard]] bool lets_it_start_up(const std::string& project, Instant now);
  [[nodiscard]] bool waits_for_first(const std::string& project, WallTime now) const;
  void unlock(const Repository& repository);
  void begin_upkeep(const SnapshotSetting& setting, const SnapshotLog& log, Instant now);
  void begin_verification(const SnapshotSetting& setting, const SnapshotLog& log, Instant now);
  [[nodiscard]] bool keeps_repository() const;
  [[nodiscard]] bool may_begin(const std::string& what, uint64_t sequence, Instant now);
  void start(const SnapshotSetting& setting, SnapshotRun run, SnapshotSink sink);
  void tidy(const std::map<std::string, WallTime>& projects);

  Loop& loop_;
  Cluster& cluster_;
  LocalParts& parts_;
  bool second_;
  std::list<std::unique_ptr<SnapshotTaker>> takers_;
  std::unique_ptr<RepositoryUpkeep> upkeep_;
  std::shared_ptr<WeeklyVerification> verification_;
  /// Of the tries to remove a lock that this host's upkeep may have left, also before a restart.
  uint32_t unlocks_left_;
  std::optional<ResticRun> unlock_;
  /// By action: the record's sequence at this host's last attempt, and the earliest next one with
  /// it.
  std::map<std::string, std::pair<uint64_t, Instant>> attempts_;
  std::map<std::string, Instant> starting_since_;  ///< of projects whose snapshot is due
  Instant synced_at_;  ///< until then, the documents may be those from before a restart
  Instant last_begun_ = Instant::min();
  Instant tidy_at_ = kNever;
  Timer timer_;
  std::unique_ptr<Cluster::Subscription> events_;
};

}  // namespace kith
