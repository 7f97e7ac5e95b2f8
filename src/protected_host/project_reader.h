#pragma once

#include "protected_host/effects.h"
#include "protected_host/orders.h"

namespace kith::protected_host {

/// A container without Compose or a restart policy is a passing one until then.
constexpr int64_t kLastsAfterMs = 30'000;
/// As UnitCandidate::lasts.
[[nodiscard]] bool lasts(const Inspected& container, WallTime now);

/// What all projects of one host are read with.
struct Surroundings {
  const HostUnit& unit;
  const std::vector<StorageItem>& placed;  ///< the items whose primary copies are here
  std::string docker_root;
  std::string data_dir;
  /// Each mounted path that is another name of a place in a second one: that place.
  std::map<std::string, std::string> aliases = {};
  std::vector<StorageItem> absent = {};  ///< as in UnitOrder
  bool at_home = true;                   ///< the host has no projects of its own
  bool stands_in = false;                ///< the home, first or new, is another host
  std::set<StorageItem> arrived = {};    ///< as in UnitOrder
  /// The items that stay whole.
  std::vector<StorageItem> checked = unit.checked_items();
};

/// Fills Surroundings::aliases.
void find_aliases(Step& step, Surroundings& around);

/// Finds all that a project's containers use, in Docker and on this host's disks, and brings that
/// part of `definition` up to date. `held`: what is missing may be on a missing disk. The result
/// is `unseen`, and `definition` of no use, if a path does not answer.
[[nodiscard]] UnitCandidate read_project(Step& step, const Surroundings& around,
                                         const std::string& project, bool held,
                                         Definition& definition);

/// The owner has excluded it, or it is a network share.
[[nodiscard]] bool is_left_out(const HostUnit& unit, const StorageItem& item);

}  // namespace kith::protected_host
