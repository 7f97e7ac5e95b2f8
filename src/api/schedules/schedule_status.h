#pragma once

// The last and next run of each service with a schedule. Every host gives the same answers.

#include <optional>
#include <string>
#include <vector>

#include "base/json_fwd.h"
#include "cluster/cluster.h"
#include "report/symptom.h"
#include "schedules/runs.h"

namespace kith {

struct ScheduleStatus {
  std::string service;
  std::string project = {};
  std::string cron = {};
  std::string zone = {};
  bool exec = false;
  bool stopped = false;
  std::optional<ScheduledRun> running = {};
  std::optional<ScheduledRun> last = {};  ///< one whose host is down counts as interrupted
  std::string running_on = {};            ///< the names of their hosts
  std::string last_on = {};
  std::optional<WallTime> last_success = {};
  std::optional<WallTime> next = {};     ///< nothing: it is stopped, or this host lacks the zone
  std::optional<WallTime> overdue = {};  ///< the earliest time that was missed
};

[[nodiscard]] std::vector<ScheduleStatus> schedule_statuses(const Cluster& cluster, WallTime now);
/// `run_failed` and `run_overdue`
[[nodiscard]] std::vector<Symptom> schedule_symptoms(const Cluster& cluster, WallTime now);
/// Without the output of runs.
[[nodiscard]] Json to_json(const ScheduleStatus& status);

}  // namespace kith
