#pragma once

// How far the restore of a project has come: src/snapshots/README.md.

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/instant.h"
#include "base/result.h"
#include "state/action_record.h"
#include "state/points.h"
#include "state/subject.h"

namespace kith {

constexpr const char* kRestoreAction = "restore/";
/// In RestoreRecord::spared, before a path that is restored although a folder above it is spared.
/// Agents before 0.6.0 know neither that, nor a spared path inside a tree.
constexpr char kNotSpared = '!';

/// With its time in milliseconds, the ID of a restore point.
constexpr std::string_view kPointIdPrefix = "point-";

/// What one host had in a snapshot, and where it goes.
struct RestorePart {
  std::string restic_id;
  std::string from;       ///< the name of the host that had it
  std::string host = {};  ///< the ID of the one that gets it; empty: none does
  /// It comes from these, and `restic_id` means nothing. The first has the definitions.
  std::vector<PointRef> points = {};
  bool operator==(const RestorePart&) const = default;
};

struct RestoreRecord {
  enum class Phase : uint8_t {
    kOver,         ///< finished or abandoned
    kDownloading,  ///< this attempt has changed nothing
    kStopping,     ///< all is staged, and on disk
    kReplacing,    ///< the project is stopped, and its data may not match its definitions
    kStarting,     ///< data and definitions are the snapshot's
  };
  std::string project;
  uint64_t serial = 0;  ///< of all hosts' records, the highest counts
  Phase phase = Phase::kOver;
  std::string id = {};  ///< of this attempt, and of what it stages
  std::string snapshot = {};
  std::vector<RestorePart> parts = {};
  std::map<std::string, std::string> renames = {};  ///< of hosts, by their names in the snapshot
  std::vector<std::string> running = {};            ///< the services that it has stopped
  bool mixed = false;  ///< an earlier attempt ended in kStopping or kReplacing
  /// See `decisions_about`: before the replacement, and from kStarting on after it. A further
  /// decision may have promoted a copy of the old data.
  uint64_t decisions = 0;
  /// Volumes and paths of the snapshot that stay as they are. For paths inside a tree, see
  /// kNotSpared.
  std::set<std::string> spared = {};
  bool needs_images = true;  ///< false: one that cannot be had does not stop it
  WallTime written = {};
  std::set<std::string> kept = {};  ///< those of `spared` that the user has named
  std::string path = {};    ///< only this is restored, and no definition: see restore_paths.h
  std::string undoes = {};  ///< the ID of the attempt whose replaced data and definitions return
  bool skips = false;       ///< damaged files and refused attributes do not stop it
  bool incomplete = false;  ///< it has met some
  std::string member = {};  ///< of a protected host: the project that the user has named
  /// The projects of that host that stay stopped while it `holds`. Empty: the whole unit stops.
  std::set<std::string> stops = {};
  bool of_host = false;  ///< `project` is a protected host; only for messages
  bool second = false;   ///< the snapshot is in the second repository
  bool operator==(const RestoreRecord&) const = default;

  /// No service of the project may start, or none of `stops`.
  [[nodiscard]] bool holds() const {
    return phase == Phase::kStopping || phase == Phase::kReplacing ||
           (phase == Phase::kDownloading && mixed);
  }
  /// Its command is long gone, and has left a project whose data matches its definitions.
  [[nodiscard]] bool lapsed(WallTime now) const;
  /// Whether what it has staged or replaced still serves that new plan.
  [[nodiscard]] bool continues_as(const RestoreRecord& planned) const;
  [[nodiscard]] bool from_points() const { return !parts.empty() && !parts.front().points.empty(); }
  /// `snapshot 1a2b3c4d`, or `the restore point`
  [[nodiscard]] std::string source_text() const;
  [[nodiscard]] std::string command() const;
  /// What the user has named.
  [[nodiscard]] Subject subject() const;
};

/// With RestoreRecord::id, the UnitProject::trouble by which a keeper confirms that a project has
/// stopped, and that it no longer writes that project's definition.
constexpr const char* kStoppedForRestore = "it is stopped for restore ";

[[nodiscard]] std::string to_json(const RestoreRecord& record);
[[nodiscard]] Result<RestoreRecord> restore_record_from_json(std::string_view json);

using RestoreRecords = std::map<std::string, RestoreRecord>;
/// The latest of each project that was ever restored. `actions`: those of kRestoreAction.
[[nodiscard]] RestoreRecords restore_records(std::span<const ActionRecord> actions, WallTime now);

}  // namespace kith
