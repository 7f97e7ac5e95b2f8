#pragma once

// What kith has put on a host beside its program, and what of that can go.

#include <functional>
#include <string>
#include <vector>

#include "agent/config.h"
#include "probes/elsewhere.h"

namespace kith::setup {

struct Leftover {
  std::string what;      ///< with its path or name
  std::string why = {};  ///< it has to stay; empty for what only `kith uninstall --purge` judges
  /// Null: it stays. Call them in their order, and only while no copier runs.
  std::function<Status()> remove = {};
  std::vector<std::string> paths = {};  ///< of a copy that nothing but kith uses
  std::string volume = {};              ///< Docker's volume that only holds the link to that copy
};

/// It reads this host's Docker and the copier's ledger, and changes nothing. Without `elsewhere`,
/// it judges neither standby copies nor images.
[[nodiscard]] Result<std::vector<Leftover>> find_leftovers(const Config& config,
                                                           const Elsewhere* elsewhere);

/// Removes the containers, images, networks and snapshots that kith makes only for a moment, and
/// leaves if it stops just then. Call it while no agent runs.
void remove_probes(const Config& config);

}  // namespace kith::setup
