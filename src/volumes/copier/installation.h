#pragma once

// Where a standby copy lies, and what must hold before it can take the place of the data.

#include "volumes/copier/copy_host.h"

namespace kith::volumes {

/// kInvalid: the copy is gone, or belongs in another place.
[[nodiscard]] Status check_installable(const CopyHost& host, const StorageItem& item,
                                       const Copy& copy);

/// Fails if a standby copy among `items` could not be promoted now. The error is never lasting.
/// Takes no lock and writes nothing.
[[nodiscard]] Status rehearse_promotion(const CopyHost& host, const Items& items);

}  // namespace kith::volumes
