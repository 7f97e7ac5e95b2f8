#pragma once

// What the plan of each unit means for this host's keeper.

#include "inplace/orders.h"
#include "node/store/catalog.h"

namespace kith {

/// Of a unit on this host.
struct UnitTask {
  enum class Phase : uint8_t { kPreparing, kServing, kStopping };
  std::string id;
  Phase phase = Phase::kPreparing;
};

struct UnitOrderInput {
  const NodeId& self;
  const Catalog& catalog;
  const StoragePlan& plan;
  bool synced;
  const std::map<std::string, UnitTask>& tasks;                ///< by unit
  const std::map<std::string, std::set<std::string>>& served;  ///< as in HostReport
  const std::map<std::string, inplace::UnitOrder>& before;
};

/// By unit. The task of a unit with the goal kRelease is to end without a stop of its containers.
[[nodiscard]] std::map<std::string, inplace::UnitOrder> unit_orders(const UnitOrderInput& input);

}  // namespace kith
