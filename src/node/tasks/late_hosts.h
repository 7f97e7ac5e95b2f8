#pragma once

#include <set>
#include <span>
#include <string>

#include "engine/reconcile.h"

namespace kith {

/// The hosts that have not been ready since this agent started. After a blackout the first host to
/// boot starts their tasks, and marks them provisional so that the rebalancer spreads them again.
class LateHosts {
 public:
  /// Sets SlotFacts::provisional. Call it in each reconcile pass. It does nothing from kBootSpread
  /// after the first pass that is in sync.
  void mark(Situation& situation, std::span<const NodeView> nodes, const NodeId& self, Instant now);

 private:
  Instant until_ = kNever;  ///< kNever: no pass has been in sync yet
  std::set<NodeId> late_;
  std::set<std::string> services_;  ///< ids of those that existed at that first pass
};

}  // namespace kith
