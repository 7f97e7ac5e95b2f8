#pragma once

#include <string>
#include <vector>

#include "base/instant.h"
#include "volumes/tree/files.h"

namespace kith::volumes {

/// The control group of a container, given one of its processes: the file that freezes it.
[[nodiscard]] Result<std::string> freezer_of(const std::string& container_id, int pid);

/// The processes of those control groups, and of the groups below them.
[[nodiscard]] std::vector<int> processes_of(const std::vector<std::string>& freezers);

/// Freezes control groups for a moment. What is frozen is noted in a file first, and a child
/// process thaws it if this one dies or takes longer than kLongest. Processes that share the note's
/// folder freeze one after the other.
class Freezer {
 public:
  static constexpr Duration kLongest = std::chrono::seconds(60);

  /// Forks, so call it before any thread starts. Thaws what an earlier process has left frozen.
  explicit Freezer(const std::string& folder);

  /// Runs `work` while all are frozen; `pause` becomes how long that was. kUnavailable: they did
  /// not freeze within `patience`, or were thawed early.
  [[nodiscard]] Status while_frozen(const std::vector<std::string>& freezers, Duration patience,
                                    const std::function<Status()>& work, Duration& pause) const;

 private:
  std::string note_;
  std::string lock_;
  Fd to_watchdog_;
};

}  // namespace kith::volumes
