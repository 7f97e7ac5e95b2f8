#pragma once

// `kith snapshot restore --at`, and the restore points in `kith snapshot ls`.

#include <string>

#include "cli/snapshots/restore_choice.h"

namespace kith {

/// A span before `now`, the last such time of day, or a date with or without a time. Those are in
/// this host's time zone, unless `Z`, `UTC` or an offset follows.
[[nodiscard]] Result<WallTime> parse_restore_time(const std::string& text, WallTime now,
                                                  const std::string& flag = "--at");
/// `2026-11-24 14:05:19 CET`
[[nodiscard]] std::string local_time_text(WallTime at);

/// The newest restore point or good snapshot that is not after that time, with the keys of a
/// snapshot. `project` may become the host that had it. `only_points`: the user has named one.
[[nodiscard]] Result<Json> choose_by_time(SnapshotCatalog& catalog, std::string& project,
                                          WallTime at, bool for_path, bool only_points);
/// Of one project, or of all. False if none has a standby.
bool print_point_ranges(const AgentClient& agent, const std::string& project);

}  // namespace kith
