#pragma once

#include <algorithm>
#include <optional>
#include <utility>

#include "engine/plan.h"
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

/// The witness hears a member that is dead here, so only the link between the two has failed.
[[nodiscard]] inline bool bridges(const WitnessSight& witness, const Member& member) {
  return member.state == MemberState::kDead &&
         std::ranges::count(witness.hears, member.id.short_id()) != 0;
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

/// Null unless the service needs a lease.
[[nodiscard]] inline std::optional<VoterList> voters_on_record(const DocStore& docs,
                                                               const ServiceDoc& service) {
  const std::string key = voters_key(service.voters);
  const Document* document = needs_lease(service) ? docs.find(key) : nullptr;
  const auto doc = document == nullptr ? std::nullopt : voters_from(key, document->body);
  return doc ? std::optional(VoterList{doc->number, doc->voters}) : std::nullopt;
}

/// As after the removal of two witnesses in a row. It gets new voters by way of `manual`.
[[nodiscard]] inline bool has_lost_its_voters(const Context& ctx, const ServiceDoc& service) {
  const auto list = voters_on_record(ctx.store.docs(), service);
  return service.spec.failover == Failover::kMajority && list && given_up(ctx, *list);
}

/// Without the voters that are down, shut down or stop their agents.
[[nodiscard]] inline bool keeps_majority(const Context& ctx, const VoterList& list) {
  const auto stays = [&](const NodeId& node) {
    const NodeInfo* info = ctx.catalog.info(node);
    return present_voter(ctx, node) &&
           (info == nullptr || !(info->shuts_down || info->agent_stops));
  };
  return std::cmp_greater_equal(std::ranges::count_if(list.voters, stays), list.majority());
}

}  // namespace kith
