#pragma once

// What the cluster has done about snapshots, and what is therefore due or wrong. Of the hosts'
// records of one name, the highest `sequence` counts.

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "report/symptom.h"
#include "schedules/schedule.h"
#include "state/action_record.h"

namespace kith {

constexpr const char* kSnapshotActions = "snapshot";  ///< begins all of these names
constexpr const char* kControlAction = "snapshots/control";
constexpr const char* kUpkeepAction = "snapshots/upkeep";
constexpr std::string_view kProjectActionPrefix = "snapshot/";
constexpr std::string_view kVerifyActionPrefix = "snapshots/verify/";
constexpr const char* kKeysAction = "snapshots/keys";
/// Before each of these names, for the second repository.
constexpr std::string_view kSecondActions = "second/";
constexpr size_t kMaxRecordedText = 1'000;
constexpr size_t kMaxRecordedLeftOut = 16;

/// It is in no backup, so a cluster that gets the setting from one is unconfirmed.
struct SnapshotControl {
  enum class State : uint8_t { kUnconfirmed, kActive, kPaused };
  uint64_t sequence = 0;
  std::string repository_id = {};  ///< that `state` is about
  State state = State::kUnconfirmed;
  std::string series = {};
  WallTime since = {};  ///< nothing before it is due
};
[[nodiscard]] std::string_view to_string(SnapshotControl::State state);

/// Failures in a row.
struct Setback {
  uint32_t count = 0;
  WallTime at = {};
  uint64_t control = 0;  ///< SnapshotControl::sequence: a user's change ends the wait
  std::string error = {};
  std::string host = {};  ///< the name of the cause, if that is down or incompatible
  bool locked = false;
  bool costly = false;  ///< an attempt may freeze the services, so the next waits for the schedule
};

struct GoodSnapshot {
  std::string id = {};
  WallTime at = {};
  std::vector<std::string> left_out = {};
  bool gaps = false;  ///< as in Snapshot
};

struct SnapshotRecord {
  uint64_t sequence = 0;
  std::string repository_id = {};
  GoodSnapshot good = {};
  WallTime scheduled_at = {};  ///< of the last good one that was scheduled
  Setback setback = {};
};

struct UpkeepRecord {
  uint64_t sequence = 0;
  std::string repository_id = {};
  WallTime expired_after = {};  ///< SnapshotLog::last_scheduled when retention was last applied
  uint64_t control = 0;         ///< SnapshotControl::sequence at that time
  bool unpruned = false;        ///< snapshots were forgotten since `pruned_at`
  WallTime pruned_at = {};
  WallTime checked_at = {};
  uint32_t checks = 0;  ///< that have passed; it selects the next part to read
  Setback expiry = {};  ///< of forget and prune
  Setback check = {};
};
enum class Upkeep : uint8_t { kNothing, kForget, kPrune, kCheck };

/// How much of a snapshot a verification has read.
struct VerifiedShare {
  std::string snapshot = {};  ///< empty: none has passed
  WallTime at = {};
  int64_t bytes = 0;
  int64_t total_bytes = 0;
  int64_t files = 0;
  int64_t total_files = 0;

  [[nodiscard]] bool complete() const { return files == total_files; }
};

/// What restores and verifications have found in the repository.
struct Damage {
  static constexpr size_t kMaxFiles = 16;
  std::string snapshot = {};         ///< the last one that it was seen in; empty: there is none
  std::set<std::string> files = {};  ///< restic's locations
  bool more = false;                 ///< `files` are not all of it
};

struct VerifyRecord {
  uint64_t sequence = 0;
  std::string repository_id = {};
  VerifiedShare passed = {};
  uint64_t cursor = 0;     ///< see VerifySample
  std::string tried = {};  ///< the snapshot of the last attempt
  Setback setback = {};
  Damage damage = {};
};

[[nodiscard]] std::string to_json(const SnapshotControl& record);
[[nodiscard]] std::string to_json(const SnapshotRecord& record);
[[nodiscard]] std::string to_json(const UpkeepRecord& record);
[[nodiscard]] std::string to_json(const VerifyRecord& record);

/// The merged records about one repository, at one time.
class SnapshotLog {
 public:
  /// `projects`: those that get snapshots, and when each was created. `units`: the protected hosts
  /// among them. `records`: without kSecondActions in their names.
  SnapshotLog(const std::vector<ActionRecord>& records, std::string repository_id,
              Schedule schedule, std::map<std::string, WallTime> projects, WallTime now,
              std::set<std::string> units = {}, bool second = false);

  [[nodiscard]] const SnapshotControl& control() const { return control_; }
  [[nodiscard]] const UpkeepRecord& upkeep() const { return upkeep_; }
  [[nodiscard]] const std::map<std::string, WallTime>& projects() const { return projects_; }
  [[nodiscard]] SnapshotRecord record(const std::string& project) const;
  [[nodiscard]] VerifyRecord verification(const std::string& project) const;
  [[nodiscard]] WallTime last_scheduled() const;

  /// Of the next attempt, which is due if that has passed. Zero while snapshots are not active.
  [[nodiscard]] WallTime next(const std::string& project) const;
  /// Nothing while a snapshot is due, since forget and prune lock the repository.
  [[nodiscard]] Upkeep due_upkeep() const;
  /// A project whose last good snapshot is to be verified now; empty if there is none.
  [[nodiscard]] std::string due_verification() const;
  [[nodiscard]] std::vector<Symptom> symptoms() const;

  // The records to write.
  [[nodiscard]] SnapshotRecord succeeded(const std::string& project, GoodSnapshot good,
                                         bool scheduled) const;
  /// kRefused: see Setback::costly.
  [[nodiscard]] SnapshotRecord failed(const std::string& project, const Error& error,
                                      std::string host) const;
  /// `outcome`: whether it has removed snapshots.
  [[nodiscard]] UpkeepRecord after(Upkeep step, const Result<bool>& outcome) const;
  /// Makes every release put off forget and prune for two hours, as after a lock. `host` is the
  /// cause. Nothing while such a record has more than an hour left.
  [[nodiscard]] std::optional<UpkeepRecord> postponed(std::string host) const;
  [[nodiscard]] VerifyRecord damaged(const std::string& project, const Damage& found) const;
  /// Only the last good snapshot counts. `whole_files`: the locations of a sample.
  [[nodiscard]] VerifyRecord verified(const std::string& project, const VerifiedShare& read,
                                      const std::set<std::string>& whole_files,
                                      uint64_t cursor) const;
  [[nodiscard]] VerifyRecord unverified(const std::string& project, const std::string& snapshot,
                                        const Error& error) const;

 private:
  [[nodiscard]] bool active() const { return control_.state == SnapshotControl::State::kActive; }
  [[nodiscard]] bool believable(WallTime time) const;
  [[nodiscard]] bool passed(WallTime since, std::chrono::milliseconds span) const;
  [[nodiscard]] Schedule::Standing standing(const std::string& project) const;
  [[nodiscard]] bool overdue(const std::string& project) const;
  [[nodiscard]] bool check_overdue() const;
  [[nodiscard]] bool any_damage() const;
  [[nodiscard]] std::vector<Symptom> plain_symptoms() const;
  [[nodiscard]] std::string command(const std::string& words) const;
  void add_verify_symptoms(std::vector<Symptom>& out) const;
  [[nodiscard]] WallTime retry_at(const Setback& setback, std::chrono::milliseconds longest) const;
  [[nodiscard]] Setback again(const Setback& before, const Error& error) const;

  std::string repository_id_;
  Schedule schedule_;
  std::map<std::string, WallTime> projects_;
  std::set<std::string> units_;
  bool second_;
  WallTime now_;
  SnapshotControl control_;
  UpkeepRecord upkeep_;
  std::map<std::string, SnapshotRecord> records_;
  std::map<std::string, VerifyRecord> verifications_;
};

/// Of one host's record of a project; empty if that has none.
[[nodiscard]] std::string good_snapshot_id(const ActionRecord& record);
/// Whichever repository it is about.
[[nodiscard]] SnapshotControl snapshot_control(const std::vector<ActionRecord>& records);

}  // namespace kith
