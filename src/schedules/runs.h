#pragma once

// The runs of a service, in the action records `schedule/SERVICE`, `schedule/SERVICE/request` and
// `schedule/SERVICE/since`.

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "state/action_record.h"
#include "state/records.h"

namespace kith {

constexpr std::string_view kScheduleActions = "schedule/";
constexpr size_t kMaxHandledTimes = 32;  ///< in one host's record

enum class RunOutcome : uint8_t {
  kClaimed,  ///< not known to have started
  kRunning,
  kSucceeded,
  kFailed,
  kTimedOut,
  kInterrupted,  ///< or nobody saw how it ended
};
/// `starting`, `running`, `succeeded`, `failed`, `timed_out`, `interrupted`
[[nodiscard]] std::string_view to_string(RunOutcome outcome);

struct ScheduledRun {
  uint64_t number = 0;  ///< orders runs, whatever the clocks do
  std::string id = {};  ///< also of its task, unless it is a command
  WallTime due = {};    ///< zero: a user asked for it
  WallTime started = {};
  Duration timeout = {};
  bool command = false;  ///< it runs in a task of the service
  NodeId host = {};
  RunOutcome outcome = RunOutcome::kClaimed;
  WallTime ended = {};
  int32_t exit_code = 0;
  std::string exec_id = {};
  std::string output = {};  ///< the end of a command's, or a task's error; private

  /// Until its deadline. If the clock has gone back, at most its whole timeout.
  [[nodiscard]] Duration time_left(WallTime now) const;
};

/// What one host has done.
struct HostRuns {
  std::optional<ScheduledRun> active = {};
  std::optional<ScheduledRun> last = {};
  WallTime last_success = {};          ///< on any host, as known when `last` ended; zero: none
  std::vector<WallTime> handled = {};  ///< the due times of runs that have ended, the latest last
};

struct ServiceRuns {
  std::map<NodeId, HostRuns> hosts;
  uint64_t requested = 0;  ///< a user wants the run with this number now
  WallTime since = {};     ///< its times were set, or it was started; no earlier time is due

  /// The number of the latest run; 0: there was none.
  [[nodiscard]] uint64_t count() const;
  /// The record with the latest run that has ended; null: none has.
  [[nodiscard]] const HostRuns* latest() const;
  /// For Schedule::standing.
  [[nodiscard]] std::vector<WallTime> handled() const;
};

/// The service that an action's name is about.
[[nodiscard]] std::string service_of_runs(std::string_view action);
/// Skips records that are unreadable, or of another service, also an earlier one of this name.
[[nodiscard]] ServiceRuns service_runs(const ServiceDoc& service,
                                       std::span<const ActionRecord> records);
[[nodiscard]] ActionRecord runs_record(const ServiceDoc& service, const NodeId& host,
                                       const HostRuns& runs);
[[nodiscard]] ActionRecord run_request(const ServiceDoc& service, const NodeId& host,
                                       uint64_t number);
/// To store with an update that leaves the due times alone, so that a missed run stays due.
[[nodiscard]] std::optional<ActionRecord> since_record(const ServiceDoc& old,
                                                       const ServiceDoc& updated,
                                                       const NodeId& host, const DocStore& docs);

}  // namespace kith
