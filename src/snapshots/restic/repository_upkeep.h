#pragma once

#include "cluster/host_calls.h"
#include "snapshots/records.h"
#include "snapshots/restic/restic.h"

namespace kith {

/// Removes stale locks, among them that of this host's last forget or prune. It ends one that runs.
[[nodiscard]] ResticRun unlock_repository(Loop& loop, Cluster& cluster, Repository repository,
                                          ResticRun::Done done);

/// As `list_snapshots`. A project whose last good snapshot is gone gets a failure, and so a new
/// one.
[[nodiscard]] ResticRun list_and_verify(
    Loop& loop, Cluster& cluster, const SnapshotSetting& setting,
    std::function<void(const Result<std::vector<Snapshot>>&)> done);

/// Performs and records one step: forget, prune or check. Destroying it cancels it.
class RepositoryUpkeep {
 public:
  RepositoryUpkeep(Loop& loop, Cluster& cluster, SnapshotSetting setting, const SnapshotLog& log,
                   Upkeep step, std::function<void(bool worked)> done);

 private:
  void forget(const std::vector<std::string>& expired);
  void run(std::string script, std::function<Result<bool>(const std::string&)> judge);
  void record(const Result<bool>& outcome);

  Loop& loop_;
  Cluster& cluster_;
  SnapshotSetting setting_;
  Upkeep step_;
  std::function<void(bool)> done_;
  ResticRun run_;
  CallbackGuard guard_;
};

}  // namespace kith
