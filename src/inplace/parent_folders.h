#pragma once

// A folder that holds other projects' data is copied entry by entry, so that their items stay as
// they are: docs/design/in-place.md.

#include "inplace/project_reader.h"

namespace kith::inplace {

/// Each entry is an item, and the unit's document lists it.
constexpr size_t kMaxParentEntries = 100;

struct ParentEntries {
  std::vector<StorageItem> own = {};              ///< the files and folders to copy
  std::map<std::string, std::string> links = {};  ///< as in UnitProject
  std::set<StorageItem> passed = {};              ///< another project has these, or data in them
  bool too_many = false;                          ///< `own` is then incomplete
};

/// Nothing if the project's folder is to be copied whole.
[[nodiscard]] std::optional<ParentEntries> parent_entries(Step& step, const Surroundings& around,
                                                          const std::string& project,
                                                          const StorageItem& folder, bool writes);

}  // namespace kith::inplace
