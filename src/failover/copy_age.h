#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "state/copies.h"
#include "state/storage.h"

namespace kith {

/// What a move without a handover would start on.
struct CopyAge {
  std::optional<Duration> oldest = {};     ///< none unless the age of each copy is known
  std::vector<std::string> uncopied = {};  ///< empty if the target has no copy at all
};

/// `target`: its record, which also has the copies whose age `lags` lacks.
[[nodiscard]] inline CopyAge copy_age(const std::vector<StorageItem>& items,
                                      const CopiesDoc& target, const std::vector<CopyLag>& lags) {
  CopyAge out;
  bool undated = false;
  for (const StorageItem& item : items) {
    const auto known = std::ranges::find_if(
        lags, [&](const CopyLag& one) { return one.node == target.node && one.item == item; });
    const PublishedCopy* record = target.find(item);
    if (known != lags.end())
      out.oldest = std::max(out.oldest, std::optional(known->lag));
    else if (record != nullptr && record->copy.role != CopyRole::kPrimary && record->copy.whole())
      undated = true;
    else
      out.uncopied.push_back(item.name);
  }
  if (!out.oldest && !undated) out.uncopied.clear();
  if (undated) out.oldest.reset();
  return out;
}

}  // namespace kith
