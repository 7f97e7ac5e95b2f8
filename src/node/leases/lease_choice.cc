#include "node/leases/lease_choice.h"

#include <algorithm>
#include <utility>

#include "base/size_text.h"
#include "engine/plan.h"
#include "node/leases/voters.h"
#include "node/store/work.h"
#include "state/lease_label.h"
#include "state/run_options.h"
#include "state/unit_service.h"

namespace kith {
namespace {

constexpr Duration kShortestStall = std::chrono::seconds(1);
constexpr Duration kStallMemory = std::chrono::hours(1);
constexpr int kFrequentStalls = 3;
constexpr size_t kMaxStalls = 16;
/// A needless failover discards the lag, so a longer one is not worth the seconds saved.
constexpr Duration kShortLag = std::chrono::seconds(10);

Duration as_lease(Duration time) {
  return std::clamp<Duration>(std::chrono::ceil<std::chrono::seconds>(time), kShortestLease,
                              kLeaseTime);
}

const ServiceDoc* leased_service(const Context& ctx, const std::string& name) {
  const auto at = ctx.catalog.services().find(name);
  return at != ctx.catalog.services().end() && needs_lease(*at->second) ? at->second.get()
                                                                        : nullptr;
}

bool on_shared_storage(const Context& ctx, const ServiceDoc& service, const StorageItem& item) {
  const auto reports = ctx.catalog.storage_reports().find(service.name);
  return reports != ctx.catalog.storage_reports().end() &&
         std::ranges::any_of(reports->second, [&](const auto& report) {
           const StorageReport::Entry* entry = report.second.find(item);
           return entry != nullptr && entry->presence == Presence::kShared;
         });
}

/// What a frozen container of the service could still do; empty: nothing.
std::string escapes_freeze(const Context& ctx, const ServiceDoc& service) {
  if (std::ranges::count(service.spec.networks, "host", &NetworkRef::target) != 0)
    return service.name + " uses the host's network, where its packets cannot be dropped";
  if (const auto options = parse_run_options(service.spec.labels);
      options && !options->network_of.empty() &&
      leased_service(ctx, options->network_of) == nullptr)
    return service.name + " shares the network of " + options->network_of + ", which has no lease";
  const auto needs = ctx.catalog.storage_needs().find(service.name);
  if (needs == ctx.catalog.storage_needs().end()) return {};
  for (const auto& [name, project] : unit_or_empty(needs->second->copies).projects)
    if (project.writes_share)
      return name + " can write to a network share; mount it read-only if that is enough";
  for (const StorageNeed& need : needs->second->items)
    if (need.writes && on_shared_storage(ctx, service, need.item))
      return service.name + " can write to " + need.item.text() +
             ", which is shared storage; mount it read-only if that is enough";
  return {};
}

std::string cannot_freeze(const Context& ctx, const CopySet& set) {
  if (!ctx.setup.fence_fault.empty())
    return "this host cannot freeze containers: " + ctx.setup.fence_fault;
  for (const SlotKey& member : set.members)
    if (const ServiceDoc* service = leased_service(ctx, member.service))
      if (std::string why = escapes_freeze(ctx, *service); !why.empty()) return why;
  return {};
}

}  // namespace

void Stalls::note(Duration lag, Instant now) {
  if (lag < kShortestStall || lag > kLeaseRun) return;  // no lease would have covered it
  recent_.push_back({now, lag});
  if (recent_.size() > kMaxStalls) recent_.pop_front();
}

Duration Stalls::usual(Instant now) const {
  Duration longest{};
  int count = 0;
  for (const Stall& stall : recent_) {
    if (now - stall.at >= kStallMemory) continue;
    longest = std::max(longest, stall.lag);
    ++count;
  }
  return count >= kFrequentStalls ? longest : Duration{};
}

Duration round_trip_to(const Context& ctx, const VoterList& voters) {
  std::vector<Duration> trips;
  for (const NodeId& voter : voters.voters) {
    const Member* member = ctx.members.find(voter);
    const Catalog::Witness* witness = ctx.catalog.witness(voter);
    if (voter == ctx.self())
      trips.emplace_back();
    else if (witness != nullptr && witness->sight.up)
      trips.push_back(witness->sight.round_trip);
    else if (member != nullptr && member->present() && member->rtt)
      trips.push_back(*member->rtt);
  }
  std::ranges::sort(trips);
  return trips.size() < voters.majority() ? Duration{} : trips[voters.majority() - 1];
}

Duration shortest_lease(Duration round_trip) {
  return as_lease(2 * round_trip * (kShortestLease / renewal_interval(kShortestLease)));
}

LeaseChoice choose_lease(const Context& ctx, const CopySet& set, const VoterList& voters,
                         const LeaseFacts& facts) {
  if (set.policy.count < 2) return {};
  if (std::string why = cannot_freeze(ctx, set); !why.empty()) return {{}, std::move(why)};
  std::optional<Duration> labelled;
  for (const SlotKey& member : set.members)
    if (const ServiceDoc* service = leased_service(ctx, member.service))
      labelled = std::max(labelled, labelled_lease(service->spec));
  // It outlasts twice the stall that gossip forgives.
  LeaseChoice out{
      {as_lease(labelled.value_or(2 * ctx.setup.swim.budget() + 3 * kLeaseStall)), true}};
  const auto at_least = [&](Duration length, const std::string& why) {
    if (length > out.kind.length) out = {{length, true}, why};
  };
  // Nobody could take over, and a restart of one more voter would freeze it.
  const auto present = [&](const NodeId& voter) { return present_voter(ctx, voter); };
  if (set.primary == ctx.self() && voters.has(ctx.self()) &&
      std::cmp_equal(std::ranges::count_if(voters.voters, present), voters.majority()))
    at_least(kLeaseTime, {});
  const auto lags = [&](const auto& standby) {
    if (set.items.empty() || ctx.work.hidden(standby.first)) return false;
    const auto at = facts.copied_at.find({set.lead().front(), standby.first});
    return at != facts.copied_at.end() &&
           ctx.now.mono > at->second + set.policy.interval + kShortLag;
  };
  if (!labelled && set.policy.interval > kShortLag)
    at_least(kLeaseTime, "it is copied only every " + span_text(set.policy.interval));
  if (!labelled && std::ranges::any_of(set.record.standbys, lags))
    at_least(kLeaseTime, "its standby lags");
  at_least(shortest_lease(round_trip_to(ctx, voters)),
           set.subject().voters() + " are slow to reach");
  const Duration stall = facts.stalls.usual(ctx.now.mono);
  at_least(as_lease(4 * stall), "this host has often stalled in the last hour, for up to " +
                                    span_text(stall) + "; check its load and its swap");
  return out;
}

}  // namespace kith
