#pragma once

// A folder that holds other projects' data is copied entry by entry, so that their items stay as
// they are: docs/design/in-place.md.

#include "inplace/project_reader.h"

namespace kith::inplace {

/// Each entry is an item, and the unit's document lists it.
constexpr size_t kMaxParentEntries = 100;

struct ParentEntries {
  std::vector<StorageItem> own = {};              ///< the files and folders to copy
  std::map<std::string, std::string> links = {};  ///< their texts, by path
  std::set<StorageItem> passed = {};              ///< another project has these, or data in them
};

/// Takes each folder out of Surroundings::checked that is only read so far, and that a container is
/// about to write in. It is divided before that writer has a copy to lose.
void release_read_folders(Step& step, Surroundings& around);

/// Nothing if the folder is to be copied whole. `hosts_entries`: as in Definition.
[[nodiscard]] std::optional<ParentEntries> parent_entries(
    Step& step, const Surroundings& around, const std::string& project, const StorageItem& folder,
    bool writes, const std::set<std::string>& hosts_entries);

/// Definition::hosts_entries of a project that arrives. `served`: the items of this host's last
/// turn.
[[nodiscard]] std::set<std::string> hosts_entries(Step& step, const HostUnit& unit,
                                                  const std::string& project,
                                                  const std::set<StorageItem>& served);

}  // namespace kith::inplace
