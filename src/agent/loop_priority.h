#pragma once

#include <sys/types.h>

#include <condition_variable>
#include <ctime>
#include <mutex>
#include <string>
#include <thread>

#include "base/instant.h"

namespace kith {

/// A token bucket of processor time at raised priority.
class PriorityBudget {
 public:
  /// Of all processors together. A thread uses only one, so four or more need no budget.
  static constexpr int kHostShareDivisor = 4;
  /// What an idle agent saves up.
  static constexpr Duration kBurst = std::chrono::seconds(1);
  /// The longest time without the priority. It is well below a probe's timeout.
  static constexpr Duration kPause = std::chrono::milliseconds(50);

  /// `processors` is below kHostShareDivisor.
  explicit PriorityBudget(int processors) : processors_(processors) {}

  /// `elapsed` has passed since the last call, and the thread has run for `used` of it.
  void account(Duration elapsed, Duration used);
  [[nodiscard]] bool raised() const { return raised_; }
  /// Until account() is due.
  [[nodiscard]] Duration wait() const;

 private:
  int processors_;
  Duration credit_ = kBurst;
  bool raised_ = true;
};

/// So that a busy host is slow, not dead: the calling thread, the loop's, runs before ordinary work
/// (SCHED_RR at the lowest priority, else nice -10). So that it cannot starve Docker, it is an
/// ordinary thread while its budget is spent. Another thread sees to that, also within a callback.
class LoopPriority {
 public:
  LoopPriority();
  ~LoopPriority();
  LoopPriority(const LoopPriority&) = delete;
  LoopPriority& operator=(const LoopPriority&) = delete;

  /// A sentence if the host allows no raised priority, which is no reason to stop.
  [[nodiscard]] const std::string& refusal() const { return refusal_; }

 private:
  void supervise(PriorityBudget budget);

  pid_t loop_;
  clockid_t loop_clock_{};
  std::string refusal_;
  std::mutex mutex_;
  std::condition_variable ending_;
  bool ends_ = false;
  std::thread supervisor_;
};

}  // namespace kith
