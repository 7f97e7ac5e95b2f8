#pragma once

#include <algorithm>

#include "lease/lease.h"
#include "node/context.h"
#include "node/store/catalog.h"
#include "node/store/replica.h"
#include "state/voters_doc.h"

namespace kith {

[[nodiscard]] inline bool present_voter(const Context& ctx, const NodeId& node) {
  if (const Catalog::Witness* witness = ctx.catalog.witness(node)) return witness->sight.up;
  const Member* member = ctx.members.find(node);
  return node == ctx.self() || (member != nullptr && member->present());
}

[[nodiscard]] inline bool is_enrolled(const Context& ctx, const NodeId& node) {
  return ctx.catalog.roster().contains(node) || ctx.catalog.witness(node) != nullptr;
}

/// So many of them were removed from the cluster that the rest is no majority. To be out of reach
/// is not enough: beyond a cut they go on granting leases.
[[nodiscard]] inline bool given_up(const Context& ctx, const VoterList& list) {
  const auto left = std::ranges::count_if(list.voters, [&](const NodeId& node) {
    return present_voter(ctx, node) || is_enrolled(ctx, node);
  });
  return static_cast<size_t>(left) < list.majority();
}

/// As after the removal of two witnesses in a row. It gets new voters by way of `manual`.
[[nodiscard]] inline bool has_lost_its_voters(const Context& ctx, const ServiceDoc& service) {
  if (service.spec.failover != Failover::kMajority) return false;
  const std::string key = voters_key(service.voters);
  const Document* document = ctx.store.docs().find(key);
  const auto doc = document == nullptr ? std::nullopt : voters_from(key, document->body);
  return doc && given_up(ctx, {doc->number, doc->voters});
}

}  // namespace kith
