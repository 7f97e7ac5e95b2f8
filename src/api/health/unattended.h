#pragma once

// The state of alerts, schedules and snapshots, for status, doctor, the metrics and the dashboard.

#include <string>
#include <vector>

#include "alerts/mute.h"
#include "api/schedules/schedule_status.h"
#include "snapshots/restic/snapshot_state.h"

namespace kith {

/// Those of alerts, schedules, snapshots and operations.
[[nodiscard]] std::vector<Symptom> unattended_symptoms(const Cluster& cluster, WallTime now);

struct Unattended {
  size_t alert_receivers = 0;
  SnapshotStatus snapshots;
  std::vector<ScheduleStatus> schedules;
  std::vector<Symptom> symptoms;
  std::vector<alerts::Mute> mutes = {};
  SnapshotStatus second_snapshots = {};
};
[[nodiscard]] Unattended unattended_state(const Cluster& cluster, WallTime now);

/// GET /kith/v1/unattended
[[nodiscard]] Json to_json(const Unattended& state);
/// The keys that it adds to a row of GET /kith/v1/projects.
[[nodiscard]] Json unattended_project_json(const Unattended& state, const std::string& project);

}  // namespace kith
