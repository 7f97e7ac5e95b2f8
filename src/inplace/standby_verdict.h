#pragma once

#include "inplace/effects.h"
#include "inplace/orders.h"

namespace kith::inplace {

/// The projects of the unit that could not start on this host, which is its standby.
[[nodiscard]] UnfitProjects standby_verdict(Step& step, const HostUnit& unit,
                                            const std::string& host);

/// The folder of this host's standby copy of a definition.
[[nodiscard]] StorageItem standby_copy_of(const StorageItem& definition);
/// Why the project could not start on that copy. Empty if it could, or if there is none.
[[nodiscard]] std::string copy_obstacle(Step& step, const StorageItem& definition);

}  // namespace kith::inplace
