#pragma once

#include <map>

#include "failover/storage.h"
#include "node/controller.h"
#include "node/output/part_output.h"

namespace kith {

/// The slot's container freezes or is killed when its lease lapses. `wishes`: of this host's tasks.
[[nodiscard]] bool ends_with_lease(const Context& ctx, const std::vector<LeaseWish>& wishes,
                                   const SlotKey& slot);

/// For each part of the set that runs on this host, by its first item.
[[nodiscard]] std::map<StorageItem, PartOutput::Wish> output_wishes(const Context& ctx,
                                                                    const CopySet& set,
                                                                    const CopierFacts& facts,
                                                                    const LocalTasks& tasks,
                                                                    const Announcer& leases);

}  // namespace kith
