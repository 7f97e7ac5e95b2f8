#pragma once

// A file that a round removes from one part of a unit may have been moved to another, which has its
// own rounds. The standby holds it until those have passed that moment: README.md, "Moved files".

#include "copier/copy_host.h"

namespace kith::copier {

/// Before the name is removed from the item's standby copy. `path`: of that name, in the copy.
[[nodiscard]] Status hold_departed(const CopyHost& host, const StorageItem& item, int folder,
                                   const std::string& path);

/// Deletes what every other part has had a round for. The caller holds the item.
void release_departed(const CopyHost& host, const StorageItem& item);
/// All that is held on these items' disks, which are full. False if there was nothing.
[[nodiscard]] bool drop_departed_beside(const CopyHost& host, const Items& items);

/// Before a promotion: makes a kept copy of what may have arrived nowhere. `handed_over`: the old
/// primary has sent all. The caller holds the item.
[[nodiscard]] Status keep_departed(CopyHost& host, const StorageItem& item, bool handed_over);

}  // namespace kith::copier
