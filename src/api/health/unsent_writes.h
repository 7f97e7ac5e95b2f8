#pragma once

#include <map>
#include <string>

#include "cluster/cluster.h"

namespace kith {

/// For a host that has left: a warning if it is still the primary of volumes with standby copies.
[[nodiscard]] std::string unsent_writes(Cluster& cluster, const NodeId& node);

/// The single replicas on this host that have anonymous volumes and are to take them along, each
/// with the number of its last finished move from here.
using CarriedSlots = std::map<SlotKey, uint64_t>;
[[nodiscard]] CarriedSlots slots_to_carry(Cluster& cluster);
/// After this host has left: a warning if one of those from `before` has not even begun to move.
[[nodiscard]] std::string uncarried_volumes(Cluster& cluster, const CarriedSlots& before);

}  // namespace kith
