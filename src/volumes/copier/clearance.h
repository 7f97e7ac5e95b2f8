#pragma once

#include <string>
#include <vector>

#include "state/in_place.h"

namespace kith::volumes {

/// A round may carry the definitions among `items` to `peer` if this succeeds with the same value
/// before and after its instant. Otherwise a container that they lack may have written to the data.
[[nodiscard]] Result<std::vector<uint64_t>> read_clearances(const std::vector<StorageItem>& items,
                                                            const NodeId& peer);

}  // namespace kith::volumes
