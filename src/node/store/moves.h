#pragma once

// Why tasks move, as far as the rebalancer does not know.

#include "failover/preferred_move.h"
#include "node/store/catalog.h"
#include "placement/explain.h"
#include "state/task_move.h"

namespace kith {

class Work;

/// What it means if a task of the slot starts on `self` now; kNone if that is no move.
/// `planned`: the cause that the rebalancer or a user has given, if any.
[[nodiscard]] TaskMove move_here(const SlotKey& slot, MoveCause planned, const Catalog& catalog,
                                 const Work& work, const NodeId& self, WallTime now);

/// The service's image is pinned, and the host has not confirmed that it has it. A task that has to
/// stop before its successor starts does not go there by itself.
[[nodiscard]] bool lacks_image(const ServiceDoc& service, const NodeId& host,
                               const Catalog& catalog);

[[nodiscard]] PreferredMove preferred_move(const CopySet& set, const Catalog& catalog,
                                           const Work& work);

/// `wish.why`, or what the storage plan knows better.
[[nodiscard]] std::string why_unmet(const UnmetWish& wish, const SlotKey& slot,
                                    const Catalog& catalog, const Work& work);

}  // namespace kith
