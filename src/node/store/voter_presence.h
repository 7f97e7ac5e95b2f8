#pragma once

#include <algorithm>

#include "lease/lease.h"
#include "node/context.h"
#include "node/store/catalog.h"

namespace kith {

[[nodiscard]] inline bool present_voter(const Context& ctx, const NodeId& node) {
  const Member* member = ctx.members.find(node);
  return node == ctx.self() || (member != nullptr && member->present());
}

/// So many of them were removed from the cluster that the rest is no majority. To be out of reach
/// is not enough: beyond a cut they go on granting leases.
[[nodiscard]] inline bool given_up(const Context& ctx, const VoterList& list) {
  const auto left = std::ranges::count_if(list.voters, [&](const NodeId& node) {
    return present_voter(ctx, node) || ctx.catalog.roster().contains(node);
  });
  return static_cast<size_t>(left) < list.majority();
}

}  // namespace kith
