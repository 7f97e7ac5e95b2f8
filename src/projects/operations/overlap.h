#pragma once

// The operations that the records show, and the one table of what may overlap.

#include <set>
#include <span>
#include <string>
#include <vector>

#include "projects/operations/operation.h"
#include "report/entries.h"
#include "state/action_record.h"

namespace kith {

/// What may meet an operation: another one, in the order of Operation::Kind, or one of two more.
enum class Activity : uint8_t {
  kDrill,
  kMove,
  kRestore,
  kDeploy,
  kProtect,
  kEject,
  kUpdate,
  kStart,  ///< of a service, by any client
  kSnapshot,
};
[[nodiscard]] inline Activity activity_of(Operation::Kind kind) {
  return static_cast<Activity>(kind);
}

struct UnreadableOperation {
  std::string project;
  ActionRecord record;
};

struct Operations {
  std::vector<Operation> all = {};  ///< oldest first, also those that have ended
  std::vector<UnreadableOperation> unreadable = {};
  RestoreRecords restores = {};
  std::set<NodeId> reachable = {};
  WallTime now = {};

  /// `operations` and `restores` are the records of kOperationAction and kRestoreAction. A drill
  /// that an agent of 0.3.0 has begun is only in `configs`, and is listed like any other.
  [[nodiscard]] static Operations read(std::span<const ActionRecord> operations,
                                       std::span<const ActionRecord> restores,
                                       std::span<const DataEntry> configs,
                                       std::set<NodeId> reachable, WallTime now);

  /// It has steps left, and its owner is up.
  [[nodiscard]] bool live(const Operation& one) const {
    return one.active() && reachable.contains(one.owner);
  }
  /// The newest live one, or else the newest; null if there is none.
  [[nodiscard]] const Operation* latest(const std::string& project) const;

  /// Of that project of a protected host; null if there is none.
  [[nodiscard]] const Operation* last_update(const std::string& project,
                                             const std::string& member) const;

  /// kConflict names what is in the way, and how to follow or end it. `project` empty: any.
  /// `within`: the ID of an operation that does not count.
  [[nodiscard]] Status check(Activity activity, const std::string& project,
                             const std::string& within = {}) const;
  /// Those that end when this one begins: what it replaces, what it would meet if its owner were
  /// up, and the failures that it makes obsolete.
  [[nodiscard]] std::vector<Operation> replaced_by(const Operation& begun) const;
  /// One that another host has accepted without knowing of `own`, and that takes precedence.
  [[nodiscard]] const Operation* rival_of(const Operation& own) const;
};

}  // namespace kith
