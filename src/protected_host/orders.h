#pragma once

// What the cluster asks of one host's keeper, and what the keeper reports.

#include <memory>

#include "projects/hosts/unit_plan.h"
#include "protected_host/trials.h"

namespace kith::protected_host {

/// This host's part in one unit.
struct UnitOrder {
  enum class Goal : uint8_t {
    kApart,    ///< it only keeps its outdated containers from starting
    kStandBy,  ///< it keeps all of the unit's from starting
    kHold,     ///< it has the data, and no task
    kPrepare,  ///< it has a task, and the gate is still shut
    kServe,
    kStop,
    kRelease,  ///< the protection has ended
    kAbandon,  ///< kith is removed from this host, which cannot ask the cluster
  };

  Goal goal = Goal::kApart;
  std::shared_ptr<const HostUnit> unit = {};  ///< null once the protection has ended
  std::string task = {};
  bool first = false;        ///< the protection begins here, with the containers that run
  std::string runs_on = {};  ///< the name of the primary, if that is another host
  std::vector<StorageItem> placed = {};                 ///< whose primary copies are here
  std::map<NodeId, std::set<std::string>> images = {};  ///< the keys that each peer has
  /// Projects that must not start here. True: another host has their data, so they stop too.
  std::map<std::string, bool> left = {};
  std::set<std::string> held = {};       ///< projects whose data here cannot be used
  std::set<std::string> outdated = {};   ///< of those that it has served: another host has since
  bool at_home = false;                  ///< the protection began here, and this is still the home
  std::vector<Ipv4> floating = {};       ///< the addresses that go with the unit
  std::set<std::string> restoring = {};  ///< projects that a restore keeps stopped
  std::string restore = {};              ///< its ID
  std::set<std::string> leaving = {};    ///< skipped projects that a standby would still take over
  std::set<StorageItem> absent = {};     ///< the items of the parts that are left or held
  /// Set while this host waits to take over in a failover: the projects that would follow.
  std::optional<std::set<std::string>> coming = {};
  bool new_home = false;  ///< this host has replaced the first home
  /// Its stop is for a standby, and no fence cuts it short.
  bool hands_over = false;
  /// The rests that supersede entries, and that each standby would now take over.
  std::set<StorageItem> arrived = {};
  /// Projects that an update stops. Its restore point must have them as they ran.
  std::set<std::string> updating = {};

  bool operator==(const UnitOrder&) const = default;
  /// This host is to say which of the unit's projects it could run.
  [[nodiscard]] bool judges() const { return goal == Goal::kStandBy && unit && !runs_on.empty(); }
};

struct HostOrders {
  std::string host = {};  ///< this one's name
  std::string docker_root = {};
  uint64_t docker_starts = 0;
  std::map<std::string, UnitOrder> units = {};
  bool operator==(const HostOrders&) const = default;
};

struct HostReport {
  /// By unit: all projects of this Docker, if the unit is held or served here.
  std::map<std::string, Result<UnitCandidates>> units = {};
  std::map<std::string, std::set<std::string>> served = {};  ///< the projects, by unit
  /// As `UNIT/PROJECT`: those that would serve on in a handover until slower ones have stopped.
  std::set<std::string> stops_later = {};
  // As a standby. A project that is in neither has no verdict yet.
  UnfitProjects unfit = {};
  std::set<StorageItem> accepted = {};
  std::set<Trial> trials = {};  ///< to be made, beside the passes
  bool gate_proven = false;
  std::string gate_fault = {};
  Instant again = kNever;
};

/// The host of a keeper.
struct Site {
  std::string author;  ///< as in Definition
  std::string address;
  std::string data_dir;
};

}  // namespace kith::protected_host
