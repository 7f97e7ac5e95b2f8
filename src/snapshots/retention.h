#pragma once

#include "snapshots/layout.h"
#include "snapshots/setting.h"

namespace kith {

/// Of one pass. The rest expires after the next scheduled snapshot.
constexpr size_t kMaxExpired = 1'000;

/// restic's IDs of the parts and markers that may be forgotten. `snapshots` are oldest first. Only
/// those of `series` expire, and never the newest good one of a project. Nor does the newest
/// one that has a project which later snapshots of its protected host lack.
[[nodiscard]] std::vector<std::string> expired_snapshots(const std::vector<Snapshot>& snapshots,
                                                         const std::string& series,
                                                         const Retention& keep, WallTime now);

}  // namespace kith
