#pragma once

// What a change of hosts means for each project of a unit.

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

/// Only the unit's origin knows its containers so far, and `to` is another host.
[[nodiscard]] bool awaits_first_record(const CopySet& set, const NodeId& to);

/// The paths where that host has files of its own in the place of the part's items.
[[nodiscard]] std::vector<std::string> displaced_paths(const PartFate& part,
                                                       const CopiesDoc& theirs);

/// The projects that do not run on the primary, or on its heir once that has taken over.
[[nodiscard]] std::vector<std::string> left_projects(const CopySet& set);
/// Those that the heir of a unit takes over without their newest images. `heir`: may be null.
[[nodiscard]] std::vector<std::string> outdated_projects(const CopySet& set, const NodeInfo* heir);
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

/// Whether that host has the newest copy of a protected host's folder. No task has mounted one, so
/// no survey lists it.
[[nodiscard]] bool is_protected_folder(const StorageItem& item, const NodeId& node,
                                       const StoragePlan& plan);
/// Whether the host is a standby of a unit, and might not get all of its projects as they are now.
[[nodiscard]] bool lags_behind_unit(const CopySet& set, const NodeId& node);

}  // namespace kith
