#pragma once

#include <vector>

#include "state/records.h"
#include "state/storage.h"

namespace kith {

/// Reads the service's labels `io.kith.volume-*`. `needs`: its own. kInvalid names the label, its
/// value and the fix.
[[nodiscard]] Result<CopyPolicy> copy_policy(const ServiceDoc& doc,
                                             const std::vector<StorageNeed>& needs);

/// For a service that asks for standby copies: fails if it mounts an anonymous volume that kith
/// cannot copy. What `before` had with copies passes, so that it stays updatable. `before`: null
/// for a new service.
[[nodiscard]] Status check_copyable(const ServiceDoc& doc, const ServiceDoc* before);

}  // namespace kith
