#pragma once

#include <map>
#include <set>

#include "failover/storage.h"
#include "placement/assign.h"

namespace kith {

/// The inputs and results of this agent's last placement. It points into the agent's state, so it
/// is valid only until the caller returns to the event loop.
struct FailoverInput {
  const PlacementView& view;  ///< its services carry the limits of `plan`
  const Ring& ring;
  const Assignment& assignment;
  StorageView storage;
  const StoragePlan& plan;
  /// The hosts with a link in the subnet of each floating address.
  std::map<Ipv4, std::set<NodeId>> floating = {};
};

}  // namespace kith
