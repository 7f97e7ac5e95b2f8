#pragma once

// What `kith snapshot setup --exclude` and the label's `off:/PATH` leave out of an item.

#include <string>
#include <vector>

#include "state/storage.h"

namespace kith {

constexpr size_t kMaxExcludePatterns = 200;

[[nodiscard]] Status check_exclude_patterns(const std::vector<std::string>& patterns);

struct ItemExclusion {
  std::string whole;               ///< the pattern that matches the item itself, if any
  std::vector<std::string> below;  ///< as DataTree::excluded
};
/// `patterns`: of the setting. One that begins with a slash is a path on the host. Any other
/// matches at any depth, and a volume counts as a folder of its name. `anchored`: of the labels,
/// from a path's first name or the volume's name.
[[nodiscard]] ItemExclusion exclusion_of(const StorageItem& item,
                                         const std::vector<std::string>& patterns,
                                         const std::vector<std::string>& anchored);

}  // namespace kith
