#pragma once

#include <string>

#include "failover/storage.h"
#include "placement/assign.h"

namespace kith {

/// Where io.kith.prefer takes a set with standby copies. The rebalancer moves no data.
struct PreferredMove {
  NodeId to;             ///< a host that its members prefer to the primary; none: there is none
  std::string obstacle;  ///< why it does not move there now, as a clause; empty: it may
};

/// `plan` is that of `storage`, and `assignment` that of `view`.
[[nodiscard]] PreferredMove plan_preferred_move(const CopySet& set, const StorageView& storage,
                                                const StoragePlan& plan, const PlacementView& view,
                                                const Assignment& assignment);

}  // namespace kith
