#pragma once

// 0.6.0 has no item for the rest of a parent folder, and lists each of its entries. A unit keeps
// that shape while an agent of 0.6.0 may have to take it over: docs/design/in-place.md.

#include "protected_host/parent_folders.h"

namespace kith::protected_host {

/// Each entry is an item, and the unit's document lists it.
constexpr size_t kMaxParentEntries = 100;

struct ParentEntries {
  std::vector<StorageItem> own = {};              ///< the files and folders to copy
  std::map<std::string, std::string> links = {};  ///< their texts, by path
};

/// `hosts_entries`: as in Definition.
[[nodiscard]] ParentEntries parent_entries(Step& step, const Surroundings& around,
                                           const ParentContents& contents,
                                           const std::string& folder,
                                           const std::set<std::string>& hosts_entries);

/// Definition::hosts_entries of a project that arrives. `served`: the items of this host's last
/// turn.
[[nodiscard]] std::set<std::string> hosts_entries(Step& step, const HostUnit& unit,
                                                  const std::string& project,
                                                  const std::set<StorageItem>& served);

}  // namespace kith::protected_host
