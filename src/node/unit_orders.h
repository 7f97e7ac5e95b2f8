#pragma once

// What the plan of each unit means for this host's keeper.

#include "node/store/catalog.h"
#include "protected_host/orders.h"
#include "snapshots/restore_record.h"

namespace kith {

/// Of a unit on this host.
struct UnitTask {
  enum class Phase : uint8_t { kPreparing, kServing, kStopping };
  std::string id;
  Phase phase = Phase::kPreparing;
};

/// The latest restore of each project. It parses the records only when they have changed.
class LatestRestores {
 public:
  [[nodiscard]] const RestoreRecords& in(const DocStore& documents);

 private:
  std::vector<ActionRecord> stored_;
  RestoreRecords parsed_;
};

/// By unit, the projects that an update of that host is stopping. It parses as seldom.
class UpdateStops {
 public:
  using Projects = std::map<std::string, std::set<std::string>>;
  [[nodiscard]] const Projects& in(const DocStore& documents, const NodeId& host);

 private:
  std::vector<ActionRecord> stored_;
  Projects parsed_;
};

struct UnitOrderInput {
  const NodeId& self;
  const Catalog& catalog;
  const StoragePlan& plan;
  bool synced;
  const std::map<std::string, UnitTask>& tasks;                ///< by unit
  const std::map<std::string, std::set<std::string>>& served;  ///< as in HostReport
  const std::map<std::string, protected_host::UnitOrder>& before;
  const RestoreRecords& restores;
  UpdateStops::Projects updates = {};
};

/// By unit. The task of a unit with the goal kRelease is to end without a stop of its containers.
[[nodiscard]] std::map<std::string, protected_host::UnitOrder> unit_orders(
    const UnitOrderInput& input);

}  // namespace kith
