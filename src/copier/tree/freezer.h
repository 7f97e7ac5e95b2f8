#pragma once

#include <array>
#include <string>
#include <vector>

#include "base/instant.h"
#include "copier/tree/files.h"

namespace kith::copier {

/// The control group of a container, given one of its processes: the file that freezes it.
[[nodiscard]] Result<std::string> freezer_of(const std::string& container_id, int pid);

/// The processes of those control groups, and of the groups below them.
[[nodiscard]] std::vector<int> processes_of(const std::vector<std::string>& freezers);

/// Freezes control groups for a moment. What is frozen is noted in a file first, and a child
/// process thaws it if this one dies or takes longer than kLongest. Processes that share the note's
/// folder freeze one after the other in each lane, and a group is frozen by one at a time.
class Freezer {
 public:
  static constexpr Duration kLongest = std::chrono::seconds(60);
  /// A long pause for a checkpoint or an export must not hold up the rounds of other sets.
  enum class Lane : uint8_t { kRounds, kLocal };

  /// Forks, so call it before any thread starts. Thaws what an earlier process has left frozen.
  explicit Freezer(const std::string& folder);

  /// Runs `work` while all are frozen; `pause` becomes how long that was. kUnavailable: they did
  /// not freeze within `patience`, or were thawed early.
  [[nodiscard]] Status while_frozen(const std::vector<std::string>& freezers, Duration patience,
                                    const std::function<Status()>& work, Duration& pause,
                                    Lane lane = Lane::kRounds) const;

 private:
  std::array<std::string, 2> notes_;  ///< by lane
  Fd to_watchdog_;
};

}  // namespace kith::copier
