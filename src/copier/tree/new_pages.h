#pragma once

#include <vector>

#include "copier/tree/ops.h"

namespace kith::copier {

/// The same round without the pages of 4 KiB that the files below `roots` have already. A database
/// changes less than a block, and the standby writes each page twice. `ops` has no renames or hard
/// links, and all earlier rounds are applied. On a slow disk it compares only the first blocks.
[[nodiscard]] Result<Bytes> only_new_pages(ByteView ops, const std::vector<int>& roots);

}  // namespace kith::copier
