#pragma once

// Swarm's nodes, the kith hosts that they are, and what constraints see of both.

#include <string>
#include <vector>

#include "cli/import/swarm_plan.h"

namespace kith::swarm {

/// Fills in the plan's nodes, with the refusals that hold for both directions.
void read_nodes(const Facts& facts, Plan& plan);

/// As Swarm judges it.
[[nodiscard]] bool swarm_admits(const Node& node, const std::vector<std::string>& constraints);

struct Host {
  const Node* node = nullptr;  ///< null: it is not in the swarm
  NodeView before;
  NodeView after;  ///< the import
  bool active = false;
};
/// kith's hosts that have a Docker. They point into the plan.
[[nodiscard]] std::vector<Host> hosts_of(const Facts& facts, const Plan& plan);

}  // namespace kith::swarm
