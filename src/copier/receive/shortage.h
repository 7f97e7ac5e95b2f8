#pragma once

// A round that has no room beside a standby's whole copy, although its result would fit in place of
// that copy. The caller holds the items.

#include <optional>

#include "copier/receive/preparation.h"

namespace kith::copier {

/// The end of an error about a lack of room. It names no kept data: deleting one may not be enough,
/// and it may have the only copy of some writes.
[[nodiscard]] std::string room_advice(const CopyHost& host, const StorageItem& item);

/// The whole copy that is most in the way; none if giving it up is not possible, or would not help.
/// `changed`: as in the last mark.
[[nodiscard]] std::optional<size_t> copy_in_the_way(const CopyHost& host, const Items& items,
                                                    const Bases& bases,
                                                    const std::vector<int64_t>& changed);

/// Makes it an unfinished copy, durably and before any of its files changes. It must have no
/// journal or logged round. `owed`: the kept copy that shares files with it, if any.
[[nodiscard]] Status give_up_copy(CopyHost& host, const StorageItem& item, const std::string& owed);

}  // namespace kith::copier
