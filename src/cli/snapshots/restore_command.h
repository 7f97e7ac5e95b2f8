#pragma once

// `kith snapshot restore`: docs/guides/snapshots.md.

#include <cstdint>
#include <string>
#include <vector>

#include "cli/snapshots/snapshot_commands.h"

namespace kith {

struct SnapshotRestoreChoice {
  std::string project;   ///< empty: that of the working directory
  std::string snapshot;  ///< empty: that of an unfinished restore, or else the latest good one
  std::string at;        ///< as typed; in place of `snapshot`
  bool all = false;      ///< every project that the cluster lacks
  std::string into;
  std::string path;                ///< as typed; empty: the whole project
  std::vector<std::string> hosts;  ///< OLD=NEW
  SnapshotSetup setup;             ///< for a cluster that has no repository yet
  std::vector<std::string> keep;   ///< volumes and paths
  bool ignore_missing_images = false;
  bool skip_damaged = false;
  bool for_update = false;  ///< an update runs it, so what a stack only reads stays as it is
  bool second = false;
  bool undo = false;
  bool abandon = false;
  bool dry_run = false;
  bool detach = false;
  bool yes = false;
  uint32_t timeout_s = 300;  ///< of each wait
};

int restore_snapshot(const AgentClient& agent, const SnapshotRestoreChoice& choice);

}  // namespace kith
