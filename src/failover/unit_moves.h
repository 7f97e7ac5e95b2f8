#pragma once

// What a change of hosts means for each project of a unit. All of it is empty without fates.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "failover/storage.h"

namespace kith {

struct MoveOutlook {
  std::vector<StorageItem> staying = {};  ///< of the set's items; ordered
  std::map<std::string, std::string> stays =
      {};                                   ///< a sentence for each project that would not run
  std::vector<std::string> displaced = {};  ///< paths with the target's own files, which give way
};
/// Of a user's move to that host. `leaves`: as in TransferDoc.
[[nodiscard]] MoveOutlook move_outlook(const StorageView& view, const CopySet& set,
                                       const NodeId& to, TransferDoc::Mode mode,
                                       const std::set<std::string>& leaves = {});

/// The paths where that host has files of its own in the place of the part's items.
[[nodiscard]] std::vector<std::string> displaced_paths(const PartFate& part,
                                                       const CopiesDoc& theirs);

/// The projects that do not run on the primary, or on its heir once that has taken over.
[[nodiscard]] std::vector<std::string> left_projects(const CopySet& set);
/// `a and b were left behind, and do not run`; empty if there are none.
[[nodiscard]] std::string left_projects_text(const CopySet& set);
/// The same for projects that stay behind on a host that has failed.
[[nodiscard]] std::string unprotected_text(const std::vector<std::string>& names);

/// Its projects, or its files if it has none.
[[nodiscard]] std::string part_name(const PartFate& part);
/// Neither left nor held.
[[nodiscard]] inline bool runs_on_primary(const PartFate& part) {
  return part.state != PartFate::State::kLeft && part.state != PartFate::State::kHeld;
}

}  // namespace kith
