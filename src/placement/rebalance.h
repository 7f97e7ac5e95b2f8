#pragma once

#include <cstdint>
#include <vector>

#include "placement/assign.h"
#include "placement/view.h"
#include "placement/wishes.h"

namespace kith {

/// Start a copy on `to`; `from` goes on until that one is healthy.
struct Move {
  SlotKey slot;
  NodeId from;
  NodeId to;
  MoveCause cause = MoveCause::kNone;
  auto operator<=>(const Move&) const = default;
};

/// How many moves may be under way at once, those already begun included. Higher is sooner even,
/// and more disturbance at a time.
struct RebalanceLimits {
  uint32_t per_service = 1;
  uint32_t per_cluster = 2;
  bool manual_too = false;  ///< a user asks, so no move needs another reason
};

/// What rebalancing lowers, compared in this order. A service's copies that move count at their
/// destination.
struct Potential {
  Unmet wishes;           ///< summed over all copies, each pair that is to be apart once
  uint64_t violated = 0;  ///< copies over or under their preference group's even share
  uint64_t spread = 0;    ///< sum over services and nodes of copies squared
  /// Sum over nodes of load squared / weight, scaled by 2^32 and rounded down for each node: for
  /// tests and figures; the moves themselves are chosen by exact comparison.
  uint64_t load = 0;
  auto operator<=>(const Potential&) const = default;
};

/// The next moves, best gain first; empty once even. Pure, and of the same records as `assign`:
/// `assignment` is `assign(view)`. Moves only healthy, lone copies of eager replicated services
/// that are whole (every slot has a healthy copy of the current generation), and only to nodes
/// that are alive, ready, active and have room. Each move lowers the potential strictly, so a
/// series of them ends. The caller waits until membership has been calm for a while.
///
/// A move for a wish needs a stable node, and may also be of a service under a lease. A move that
/// depends on other services, by their load or by the room that they leave, needs a node that
/// invites the service. A provisional single replica moves only while nothing else does. So does
/// a task that makes room for a less important one, which lowers the number of waiting slots
/// instead.
[[nodiscard]] std::vector<Move> rebalance(const PlacementView& view, const Assignment& assignment,
                                          const RebalanceLimits& limits = {});

/// Whether the rebalancer would sooner or later take the slot's service away from `to` again.
[[nodiscard]] bool would_move_back(PlacementView view, const SlotKey& slot, const NodeId& to);

[[nodiscard]] Potential potential(const PlacementView& view, const Assignment& assignment);

}  // namespace kith
