#pragma once

// What the plan says about the rests of parent folders: docs/design/in-place.md.

#include <span>

#include "failover/storage.h"
#include "state/copier_io.h"

namespace kith {

/// `sets`: all in which this host has a part.
[[nodiscard]] std::vector<RestOrder> rest_orders(std::span<const CopySet* const> sets,
                                                 const NodeId& self);

/// The part's items without each rest that supersedes entries, and that the standby does not have
/// from the same round as the others. The standby runs the part on the entries until then.
[[nodiscard]] std::vector<StorageItem> needed_items(const HostUnit& unit, const PartFate& part,
                                                    const CopiesDoc* primary,
                                                    const CopiesDoc* standby);

}  // namespace kith
