#pragma once

// A folder that holds other projects' data is copied without those, so that their items stay as
// they are: docs/design/in-place.md.

#include "protected_host/project_reader.h"

namespace kith::protected_host {

/// Takes each folder out of Surroundings::checked that is only read so far, and that a container is
/// about to write in. It is divided before that writer has a copy to lose.
void release_read_folders(Step& step, Surroundings& around);

/// What the unit and the containers have in a folder that one project mounts. All are paths below
/// it.
struct ParentContents {
  using Paths = std::set<std::string>;

  /// It reads no name in the folder.
  ParentContents(Step& step, const Surroundings& around, const std::string& project,
                 const std::string& folder);

  /// False: it is copied whole. Projects that write to the same new data are copied at one instant,
  /// with their hard links.
  [[nodiscard]] bool is_parent(bool writes) const {
    return writes ? holds_others : !listed.empty() || !written.empty();
  }

  Paths listed;               ///< any project's items
  Paths claimed;              ///< what other projects have listed for themselves
  Paths mounted;              ///< by any container, or its Compose folder
  Paths written;              ///< of those
  Paths coming;               ///< a project is about to list them
  Paths hosts;                ///< of the host's own projects
  Paths skipped;              ///< the folders of skipped projects
  Paths aliased;              ///< of `listed`: the unit has them under other names
  bool holds_others = false;  ///< another project's item or folder
};

/// The listed rest that has this path, if no other item has.
[[nodiscard]] std::optional<StorageItem> rest_holding(const Surroundings& around,
                                                      const StorageItem& item);

}  // namespace kith::protected_host
