#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "base/instant.h"
#include "base/rng.h"
#include "state/records.h"

namespace kith {

/// Where a task of this node stands; the record tells others the same in Swarm's words.
enum class TaskPhase : uint8_t {
  kWaiting,     ///< for its predecessor on this host to be gone
  kStarting,    ///< StartTask sent
  kRunning,     ///< the container runs
  kBackingOff,  ///< takes the place of one that failed, from `due` on; not started yet
  kLeading,     ///< told to stop at `due`: the news spreads first
  kStopping,    ///< StopTask sent
};

/// One task of this node until it has ended.
struct Task {
  TaskRecord record;
  TaskPhase phase = TaskPhase::kWaiting;
  Instant due = kNever;            ///< kBackingOff, kLeading
  Instant running_since = kNever;  ///< first moment healthy; kNever: not yet
  Instant ready_since = kNever;    ///< first moment that its image was there
  std::string spec_json;           ///< what StartTask gets
  Duration grace = std::chrono::seconds(10);
  Instant grace_ends = Instant::min();  ///< of its stop; kNever: with TaskKilled
  Duration monitor = std::chrono::seconds(5);
  std::vector<std::string> asked;  ///< whom the current ask went to
  NodeId stands_in_for;            ///< the unreachable node that `record.side` is about
  uint32_t claims = 0;             ///< how often it has raised its term over the present duplicates
  Term term_before_boot = 0;  ///< of the stopped container that it replaces at the agent's start
  bool overlaps = false;      ///< start-first: does not wait for its predecessor
  bool guarded = false;       ///< it was started under a lease, which the watchdog enforces
  bool fenced = false;        ///< the watchdog was told to kill it
  Instant thawed_at = Instant::min();
  bool excused = false;  ///< Docker calls it unhealthy, which a freeze may have caused
  bool again = false;    ///< in the place of one of the same generation
  /// kBackingOff after an exit whose service was not known yet: the policy is asked when it is.
  std::optional<bool> after_success;
  bool after_interruption = false;  ///< that exit may not have been the task's own doing
  bool keeps_container = false;     ///< as in StopTask
  bool dirty = true;                ///< the record is not published as it stands
};

[[nodiscard]] inline bool started(const Task& task) {
  return task.phase != TaskPhase::kWaiting && task.phase != TaskPhase::kBackingOff;
}

constexpr int32_t kExitKilled = 137;

/// The image of a stop-first update, which is fetched while the old task still runs.
struct UpdateImage {
  enum class State : uint8_t { kAsked, kDownloading, kPresent, kFailed };
  State state = State::kAsked;
  /// Never started. Its record shows the download, with the desired state `ready`, or the failure.
  Task shown = {};
  RolloutId failed_in = {};   ///< kFailed
  Instant retry_at = kNever;  ///< kFailed
  [[nodiscard]] bool under_way() const { return state <= State::kDownloading; }
  [[nodiscard]] bool is_for(const ServiceDoc& service) const {
    return shown.record.service_id == service.id && shown.record.generation == service.generation;
  }
};

/// Ended, and its container is still there: for its log, and if it ended for good, as the proof of
/// that after a restart.
struct KeptTask {
  std::string id;
  std::string service_id;
  Term term = 0;
  bool for_good = true;
  /// Not 0: a newer task has run since, so only its log is of use. The lowest is removed first.
  uint64_t log_number = 0;
};

constexpr Duration kMaxBackOff = std::chrono::minutes(5);
/// After a start that Docker refused, for example for a share that is not up yet. With jitter and
/// the attempt itself, tries are at most 15 s apart.
constexpr Duration kMaxStartBackOff = std::chrono::seconds(10);

/// How often a slot failed on this host lately, and how long to wait for the next try.
struct Restarts {
  uint32_t failures = 0;        ///< in a row
  uint32_t start_failures = 0;  ///< in a row, of the same generation
  uint64_t attempts = 0;        ///< restarts, as max_attempts counts them
  Duration last_delay{};

  /// Counts one failure after a run of `ran` (zero: it never ran) and gives the wait: none after
  /// the first, then 1 s doubling up to `longest`, each within a tenth; never below the policy's
  /// delay if the service sets one. A run of ten times the last wait, and of a
  /// minute at least, counts as a new beginning.
  Duration failed(const RestartPolicy& policy, Duration ran, Rng& rng,
                  Duration longest = kMaxBackOff);
  /// Whether the policy allows one more start after an exit.
  [[nodiscard]] bool allowed(const RestartPolicy& policy, bool success) const;
};

/// A refusal is forgotten then, though others run the slot: what ailed this host may have passed.
constexpr Duration kRefusalLasts = std::chrono::hours(1);
constexpr Duration kFirstBackOff = std::chrono::seconds(1);
constexpr Duration kHealthyRun = std::chrono::seconds(60);
constexpr size_t kMaxHistory = 5;  ///< ended tasks a slot shown in `service ps`
/// Containers that are kept only for their logs, of one slot and of the whole host.
constexpr size_t kMaxLogsPerSlot = kMaxHistory - 1;
constexpr size_t kMaxLogsPerHost = 200;
constexpr uint32_t kMaxStartFailures = 3;  ///< then the node refuses the slot

/// Swarm's words: `task: non-zero exit (1)`; empty for success.
[[nodiscard]] std::string exit_words(int32_t exit_code, bool out_of_memory, std::string_view error);
/// `restarting in 8 s (failure 4)`
[[nodiscard]] std::string waiting_words(Duration wait, uint32_t failures);

}  // namespace kith
