#pragma once

// The rest of a parent folder: all in it that is no other item. See docs/design/in-place.md.
//
// Its item is named like an entry of that folder, so it neither holds the inner items nor equals
// another unit's rest of the same folder. No file has that name. A path in the rest is named as if
// it lay below: `/srv/media/.kith-rest-nas/films` is `/srv/media/films` on the disk.

#include <optional>
#include <string>

#include "state/in_place.h"

namespace kith {

/// Begins the id of a KeptCopy of files that had left their item, and may have arrived in no other.
constexpr const char* kMovedFilesPrefix = "moved-";

[[nodiscard]] StorageItem rest_of(const HostUnit& unit, const std::string& parent);
/// The rest that the item is, or lies in.
[[nodiscard]] std::optional<StorageItem> rest_around(const StorageItem& item);
[[nodiscard]] inline bool is_rest(const StorageItem& item) {
  return rest_around(item) == item;
}
/// Of a rest, that is its parent folder. Any other name stays as it is.
[[nodiscard]] std::string on_disk(const std::string& name);
/// The reverse. `path` must lie in that rest's parent folder, or be it.
[[nodiscard]] std::string name_in(const StorageItem& rest, const std::string& path);

/// The rest is taking the place of the entries that 0.6.0 has listed, and nothing depends on it
/// yet.
[[nodiscard]] bool supersedes_entries(const HostUnit& unit, const StorageItem& rest);
/// Whether it lies in a parent folder that has no rest, so that it may be a listed entry.
[[nodiscard]] bool may_be_entry(const HostUnit& unit, const StorageItem& item);

}  // namespace kith
