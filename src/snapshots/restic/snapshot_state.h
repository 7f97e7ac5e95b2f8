#pragma once

// What any host knows of snapshots, from documents and action records alone.

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cluster/cluster.h"
#include "snapshots/plan.h"
#include "snapshots/records.h"
#include "snapshots/restore_record.h"
#include "snapshots/setting.h"

namespace kith {

/// kNotFound, with the command: it is not set up. Both repositories use the first one's image.
[[nodiscard]] Result<SnapshotSetting> snapshot_setting(const Cluster& cluster, bool second = false);
/// Those that are set up and readable, the first one first.
[[nodiscard]] std::vector<SnapshotSetting> snapshot_settings(const Cluster& cluster);

/// The full name of one of a repository's records.
[[nodiscard]] std::string snapshot_action(bool second, std::string_view name);
/// A repository's records that begin with `prefix`, named as the first repository's are.
[[nodiscard]] std::vector<ActionRecord> snapshot_actions(const Cluster& cluster, bool second,
                                                         std::string_view prefix);

/// The secrets that hold a setting, by their numbers.
[[nodiscard]] std::map<uint64_t, DataEntry> snapshot_secrets(const Cluster& cluster, bool second);
[[nodiscard]] SnapshotLog snapshot_log(const Cluster& cluster, const SnapshotSetting& setting,
                                       WallTime now);
/// Of a stack or kClusterProject, without those of `kith run`.
[[nodiscard]] std::vector<ServiceEntry> snapshot_services(const Cluster& cluster,
                                                          const std::string& project);
/// The cluster must have storage.
[[nodiscard]] SnapshotPlan snapshot_plan(Cluster& cluster, const std::string& project,
                                         const Repository& repository,
                                         std::vector<FoundVolume> found = {});

/// As Snapshot::failing, now. A project that is stopped counts as it was before the stop.
[[nodiscard]] std::set<std::string> failing_projects(Cluster& cluster, const std::string& project);
/// Whether one of its containers has just started, and so would count as failing.
[[nodiscard]] bool awaits_health_check(const Cluster& cluster, const std::string& project);

struct ProjectSnapshots {
  std::string last_id = {};  ///< of the last good one; empty: none
  WallTime last_at = {};
  WallTime next = {};   ///< zero: none is planned; in the past: it is due or under way
  bool failed = false;  ///< the last attempt
  std::vector<std::string> left_out = {};  ///< of the last good one
  VerifiedShare verified = {};             ///< by the last verification that passed
  bool damaged = false;
};

struct SnapshotStatus {
  std::string state = "off";  ///< or `active`, `paused`, `unconfirmed`
  /// Without those whose services all have io.kith.snapshot=off.
  std::map<std::string, ProjectSnapshots> projects = {};
};
[[nodiscard]] SnapshotStatus snapshot_status(const Cluster& cluster, WallTime now,
                                             bool second = false);

/// docs/reference/status.md lists their codes.
[[nodiscard]] std::vector<Symptom> snapshot_symptoms(const Cluster& cluster, WallTime now);

/// Raises the project's fault. `done` comes once that is stored, or cannot be.
void record_damage(Cluster& cluster, const RestoreRecord& source, const Damage& found,
                   std::function<void()> done);

/// `docker_hosts` without the incompatible ones, which no request reaches.
[[nodiscard]] std::vector<NodeEntry> compatible_docker_hosts(const Cluster& cluster);
/// Beside an incompatible host, which would remove snapshots by its older rules and knows of no
/// restore, writes SnapshotLog::postponed. A new control record ends that wait, so call it again.
void postpone_expiry(Cluster& cluster, const SnapshotSetting& setting,
                     const std::function<void(const Status&)>& done);
/// The projects whose last snapshot an incompatible host has taken in place of this one, and so
/// with outdated definitions.
[[nodiscard]] std::set<std::string> snapshots_to_repeat(Cluster& cluster,
                                                        const SnapshotSetting& setting,
                                                        const SnapshotLog& log);

[[nodiscard]] RestoreRecords restore_records(const Cluster& cluster);
/// Fails while an operation holds snapshots up. `project` empty: any.
[[nodiscard]] Status may_snapshot(const Cluster& cluster, const std::string& project);

}  // namespace kith
