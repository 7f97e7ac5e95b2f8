#pragma once

#include <vector>

#include "state/records.h"
#include "state/storage.h"

namespace kith {

/// Reads the service's labels `io.kith.volume-*`. `needs`: its own. kInvalid names the label, its
/// value and the fix.
[[nodiscard]] Result<CopyPolicy> copy_policy(const ServiceDoc& doc,
                                             const std::vector<StorageNeed>& needs);

}  // namespace kith
