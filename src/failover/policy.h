#pragma once

// What the label io.kith.failover means for a group, and which hosts make a quorum.

#include <optional>
#include <span>
#include <vector>

#include "failover/storage_groups.h"

namespace kith {

/// The policy that the label names. An `eager` that was asked for accepts a start without the
/// data, and the default `eager` of a service without data does not.
[[nodiscard]] std::optional<Failover> chosen_failover(const ServiceSpec& spec);
[[nodiscard]] bool is_pinned(const ServiceSpec& spec);
/// Each of its slots has a home.
[[nodiscard]] bool pinned_replicas(const ServiceSpec& spec);
/// The storage plan can send each of its slots to a host of its own.
[[nodiscard]] bool placed_by_slot(const ServiceSpec& spec);
/// Its slots are not pinned, and yet leave their anonymous volumes only if that host has failed.
[[nodiscard]] bool keeps_anonymous_volumes(const ServiceSpec& spec);

struct GroupFailover {
  Failover policy = Failover::kManual;  ///< or kEager, or kMajority
  bool mixed = false;                   ///< only some writers have `majority`, so it has no effect
};
/// Of a group whose `items` have standby copies. The services that write to them decide.
[[nodiscard]] GroupFailover group_failover(const StorageGroup& group,
                                           const std::vector<StorageItem>& items);

/// Alive or suspect.
[[nodiscard]] bool is_reachable(const NodeView& node);

/// How many of the nodes are reachable.
enum class Quorum : uint8_t { kMinority, kHalf, kMajority };
/// A witness counts for one side of a partition, and for whoever has the lease in question.
[[nodiscard]] Quorum quorum_of(std::span<const NodeView> nodes, bool has_lease = false);

}  // namespace kith
