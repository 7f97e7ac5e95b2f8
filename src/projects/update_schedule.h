#pragma once

// `kith update --schedule`: src/projects/README.md. Pure.

#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/time_zone.h"
#include "projects/project.h"
#include "report/symptom.h"

namespace kith {

/// Followed by UpdateSchedule::name. Of all hosts' records, the one that was set last counts.
constexpr const char* kUpdateScheduleAction = "update-schedule/";
/// Followed by a project: the UpdateRun that this host has begun last.
constexpr const char* kUpdateRunAction = "update-run/";
constexpr const char* kAllProjects = "*";

struct UpdateSchedule {
  std::string name = {};  ///< a project, a service, a protected host, or kAllProjects
  std::string cron = {};  ///< empty: off
  std::string timezone = {};
  uint32_t min_age_s = 0;
  uint32_t watch_s = 120;
  uint32_t timeout_s = 300;
  std::string home = {};  ///< as in UpdateOrder
  std::string docker_config = {};
  WallTime set = {};
  NodeId host = {};  ///< where it was set; not stored
};
using UpdateSchedules = std::map<std::string, UpdateSchedule>;  ///< by name

struct UpdateRun {
  WallTime due = {};
  std::string error = {};  ///< what its command has said, if it has failed
};

[[nodiscard]] std::string to_json(const UpdateSchedule& schedule);
[[nodiscard]] std::string to_json(const UpdateRun& run);
/// kInvalid or kNotFound says what is wrong with it.
[[nodiscard]] Result<UpdateSchedule> checked_update_schedule(std::string_view json,
                                                             const ClusterView& view,
                                                             const TimeZones& zones);
[[nodiscard]] UpdateSchedules update_schedules(std::span<const ActionRecord> records);

struct ScheduledUpdate {
  std::string project;
  std::string unit;                  ///< Operation::project of its updates
  UpdateSchedule schedule;           ///< its own, or else its host's, or else that of all
  UpdateRun last = {};               ///< of any host
  WallTime next = {};                ///< zero: its host lacks the time zone
  std::optional<WallTime> due = {};  ///< this host is to begin that run now
};
/// Of each project that has a schedule, by name.
[[nodiscard]] std::vector<ScheduledUpdate> scheduled_updates(const UpdateSchedules& schedules,
                                                             std::span<const ActionRecord> runs,
                                                             const ClusterView& view,
                                                             const TimeZones& zones);
/// For a run that has failed before it changed anything. Any other has the fault of its operation.
[[nodiscard]] std::optional<Symptom> failed_run_symptom(const ScheduledUpdate& update,
                                                        const Operations& operations);

}  // namespace kith
