#include "failover/next_step.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "failover/part_fates.h"
#include "failover/terms.h"
#include "state/host_paths.h"
#include "state/parent_rest.h"
#include "state/unit_service.h"

namespace kith {
namespace {

using Succession = CopySet::Succession;
using Phase = CopySet::Phase;

/// No lease lasts longer, so the voters have heard from a host that has served for this long. Its
/// term is then no surprise to the next primary.
constexpr Duration kToBeginTerm = std::chrono::seconds(20);

/// The set's move with why it cannot go on, if this host is to end it.
std::optional<TransferDoc> failed_move(const CopySet& set, const LocalFacts& facts) {
  std::optional<TransferDoc> move = set.overtaken;
  if (moves_from(set, facts.self)) {
    move = set.transfer;
    for (const StorageItem& item : set.all_items()) {
      const CopyLink* link = part_link(facts.copier, set, move->to, &item);
      const PartFate* part = set.fate_of(item);
      if (link != nullptr && link->lasting && !link->error.empty() &&
          (part == nullptr || !stays_in_move(set, *part)))
        move->refused = "copying to " + facts.target + ": " + link->error;
    }
    if (!facts.handover_error.empty())
      move->refused = "copying to " + facts.target + ": " + facts.handover_error;
    if (!facts.target_doubt.empty())
      move->refused = facts.target + " cannot start it: " + facts.target_doubt;
    if (facts.target_removed) move->refused = "its target was removed from the cluster";
  }
  if (!move || move->refused.empty() || (move->from != facts.self && set.primary != facts.self))
    return std::nullopt;
  return move;
}

Step promotion(const CopySet& set, const LocalFacts& facts) {
  const Copy& last = set.record.copy;
  CopyJob job{.kind = CopyJob::Kind::kPromote,
              .items = set.inherits,
              .rank = {set.outranks, set.highest.generation + 1}};
  const bool chosen = set.how == Succession::kChoice || set.how == Succession::kTake;
  if (chosen) job.rank.decisions = set.transfer->decisions;
  if (set.how == Succession::kTake) job.kind = CopyJob::Kind::kTake;
  if (set.how == Succession::kReinstall) job.kind = CopyJob::Kind::kResume;
  if (set.how == Succession::kHandover) job.round = last.round;
  // The host that it was handed over to may have promoted its copy before it went down.
  if (set.how != Succession::kHandover && last.role == CopyRole::kClosed) ++job.rank.generation;
  job.rank.automatic =
      set.phase == Phase::kAwaitingDelay && facts.quorum == Quorum::kHalf && !set.relieved;
  return {Step::Kind::kPromote, std::move(job)};
}

Step step_of_heir(const CopySet& set, const LocalFacts& facts) {
  if (set.phase == Phase::kAwaitingLease) return {};
  const bool waited = facts.owner_off || facts.owner_down >= set.policy.delay;
  const bool due = set.relieved || (waited && !facts.awaits_owner);
  if (set.phase == Phase::kAwaitingDelay &&
      (!due || !may_fail_over(facts.quorum) || facts.too_old(set)))
    return {};
  return promotion(set, facts);
}

/// What a unit has gained while its host serves it.
Step take_on_pending(const CopySet& set, const LocalFacts& facts) {
  if (set.pending.empty() || !facts.task_runs ||
      (set.phase != Phase::kServing && set.phase != Phase::kCopying))
    return {};
  CopyJob job{.items = {}, .rank = {set.highest.decisions, set.highest.generation + 1}};
  if (set.transfer) job.rank.decisions = std::min(job.rank.decisions, set.transfer->decisions - 1);
  // The later kinds can fail for as long as a disk is missing.
  for (const auto wanted : {CopyJob::Kind::kClaim, CopyJob::Kind::kTake, CopyJob::Kind::kPromote}) {
    if (!job.items.empty()) break;
    job.kind = wanted;
    for (const auto& [item, kind] : set.pending)
      if (kind == wanted) job.items.push_back(item);
  }
  return {Step::Kind::kClaim, std::move(job)};
}

/// A part that was left here and runs again gets the anchor's rank. Otherwise a start on its copy,
/// which another host has never published, would win over what it writes from now on.
Step join_turn(const CopySet& set, const LocalFacts& facts) {
  CopyJob job{.kind = CopyJob::Kind::kResume, .items = {}, .rank = set.record.copy.rank};
  if (facts.task_runs && set.phase == Phase::kServing)
    for (const StorageItem& item : set.items)
      if (const Copy* copy = facts.own(item);
          copy != nullptr && copy->role == CopyRole::kPrimary && copy->rank.below(job.rank))
        job.items.push_back(item);
  return job.items.empty() ? Step{} : Step{Step::Kind::kRunJob, std::move(job)};
}

Step claim_data(const CopySet& set, const LocalFacts& facts) {
  if (set.has_fates() && !set.primary.none())
    return set.pending.empty() ? join_turn(set, facts) : take_on_pending(set, facts);
  const bool moves = moves_from(set, facts.self);
  if (!set.heir.none() || set.phase == Phase::kSplit ||
      (moves ? facts.claimed_for == set.transfer->decisions : set.transfer || !facts.task_runs))
    return {};
  CopyJob job{.kind = CopyJob::Kind::kClaim,
              .items = set.all_items(),
              .rank = {set.highest.decisions, set.highest.generation + 1}};
  if (moves) job.rank.decisions = std::min(job.rank.decisions, set.transfer->decisions - 1);
  // A primary with standbys stays what it is: it may have been lost, or handed over.
  const auto stays = [&](const StorageItem& item) {
    const Copy* copy = facts.own(item);
    if (!std::ranges::binary_search(set.items, item) || copy == nullptr) return false;
    // It was handed over in an earlier turn, has left the set there, and joins again.
    if (copy->role == CopyRole::kClosed && set.record.copy.role == CopyRole::kPrimary &&
        copy->rank.generation < set.record.copy.rank.generation)
      return false;
    return copy->role != CopyRole::kStandby;
  };
  if (!set.primary.none()) std::erase_if(job.items, stays);
  return {Step::Kind::kClaim, std::move(job)};
}

/// A host that serves may have items that it has yet to claim. Any other needs all of them.
Step raise_rank(const CopySet& set, const LocalFacts& facts, const CopyRank& rank) {
  CopyJob job{.kind = CopyJob::Kind::kResume, .items = set.items, .rank = rank};
  if (facts.task_runs)
    std::erase_if(job.items, [&](const StorageItem& item) {
      return facts.own(item) == nullptr || facts.own(item)->role != CopyRole::kPrimary;
    });
  // From the rival's side a part looks left if it has gained an item here, but it is of this turn.
  if (const Copy* anchor = set.elsewhere.empty() ? nullptr : facts.own(set.lead().front()))
    for (const StorageItem& item : set.elsewhere)
      if (const Copy* copy = facts.own(item); copy != nullptr && copy->role == CopyRole::kPrimary &&
                                              copy->rank.generation >= anchor->rank.generation)
        job.items.push_back(item);
  std::ranges::sort(job.items);
  return {Step::Kind::kRunJob, std::move(job)};
}

/// With equal decisions in all items, any promotion outranks each of them, also one by 0.4.0.
bool lacks_rank(const CopySet& set, const LocalFacts& facts) {
  const auto behind = [&](const StorageItem& item) {
    const Copy* copy = facts.own(item);
    return copy != nullptr && copy->role == CopyRole::kPrimary &&
           copy->rank.decisions < set.outranks;
  };
  // A primary that is being cut off misses its standby too, and must not outrank its successor.
  const std::optional<Duration> served = facts.term_due ? facts.term_due : facts.served;
  return set.phase == Phase::kServing && set.primary == facts.self && served >= kToBeginTerm &&
         std::ranges::any_of(set.items, behind);
}

/// Against the primary's history up to its promotion.
Step compare_writes(const CopySet& set, const LocalFacts& facts) {
  const bool may_have_changed = facts.writes == OwnWrites::kNone && facts.task_runs;
  if ((set.comparer != facts.self && !may_have_changed) || facts.primary == nullptr) return {};
  CopyJob job{.kind = CopyJob::Kind::kCompare, .items = {}};
  for (const StorageItem& item : set.items) {
    const PublishedCopy* promoted = facts.primary->find(item);
    if (promoted == nullptr || promoted->copy.lineage.branches.empty()) continue;
    job.items.push_back(item);
    Lineage& shared = job.winner.emplace_back(promoted->copy.lineage);
    shared.sequence = shared.branches.front().fork;
  }
  return {Step::Kind::kCompare, std::move(job)};
}

/// For an item that the owner has deleted on another host. A standby copy outlives its item, unless
/// that was an entry of a parent folder.
bool gives_up(const HostUnit& unit, const StorageItem& item, const Copy* copy) {
  return copy != nullptr && (copy->role != CopyRole::kStandby || may_be_entry(unit, item));
}

/// Whether the folder was copied whole, and what lies in it is now copied as a parent folder.
bool is_divided(const CopySet& set, const StorageItem& folder) {
  const auto is_in_parent = [&](const auto& project) {
    return std::ranges::any_of(project.second.parents, [&](const auto& parent) {
      return path_within(folder.name, parent.first);
    });
  };
  const auto inner =
      std::ranges::lower_bound(set.items, StorageItem{folder.kind, folder.name + "/"});
  return inner != set.items.end() && lies_in(*inner, folder) &&
         std::ranges::any_of(unit_or_empty(set.policy).projects, is_in_parent);
}

/// Another host is the primary. While that one is down, every other copy stays as it is.
Step give_way(const CopySet& set, const LocalFacts& facts) {
  if (facts.primary == nullptr || !set.heir.none() || facts.has_task) return {};
  const auto current = [](const auto& standby) { return standby.second == StandbyState::kCurrent; };
  const bool surplus =
      !set.record.standbys.contains(facts.self) && !set.transfer &&
      std::cmp_greater_equal(std::ranges::count_if(set.record.standbys, current) + 1,
                             set.policy.count);
  CopyJob deleted{.kind = CopyJob::Kind::kSetAside, .items = {}};
  for (const StorageItem& item : unit_or_empty(set.policy).deleted)
    if (gives_up(*set.policy.unit, item, facts.own(item))) deleted.items.push_back(item);
  for (const auto& [item, copy] : facts.copier.copies)
    if (set.policy.unit && copy.role == CopyRole::kStandby && is_divided(set, item))
      deleted.items.push_back(item);
  CopyJob retire{.kind = CopyJob::Kind::kRetire, .items = {}};
  CopyJob discard{.kind = CopyJob::Kind::kDiscard, .items = {}};
  for (const StorageItem& item : set.items) {
    const Copy* copy = facts.own(item);
    const PublishedCopy* theirs = facts.primary->find(item);
    if (copy == nullptr || theirs == nullptr) continue;
    Lineage history = theirs->copy.lineage;
    const bool succeeded =
        !theirs->copy.rank.below(copy->rank) && took_over_from(theirs->copy, *copy);
    if (copy->role == CopyRole::kPrimary && (copy->rank.below(theirs->copy.rank) || succeeded)) {
      retire.items.push_back(item);
      retire.winner.push_back(history);
    }
    history.sequence = std::numeric_limits<uint64_t>::max();  // it is not published
    if (surplus && copy->role == CopyRole::kStandby &&
        (!copy->whole() || copy->lineage.ancestor_of(history)))
      discard.items.push_back(item);
  }
  for (CopyJob* job : {&retire, &deleted, &discard})
    if (!job->items.empty()) return {Step::Kind::kRunJob, std::move(*job)};
  return {};
}

}  // namespace

const Copy* LocalFacts::own(const StorageItem& item) const {
  const auto at = copier.copies.find(item);
  return at == copier.copies.end() ? nullptr : &at->second;
}

Step next_step(const CopySet& set, const LocalFacts& facts) {
  if (auto move = failed_move(set, facts)) return {Step::Kind::kEndMove, {}, std::move(*move)};
  if (set.arrived && set.primary == facts.self) return {Step::Kind::kRecordMove};
  if (!facts.copier.up || !facts.engine_up) return {};
  if (set.heir == facts.self) return step_of_heir(set, facts);
  if (!set.comparer.none() && (set.primary == facts.self || set.rival == facts.self))
    return compare_writes(set, facts);
  if (set.contender == facts.self) {
    const bool serves = set.leased() ? facts.served.has_value() : facts.task_runs;
    if (set.primary != facts.self && !serves && facts.writes != OwnWrites::kSome) return {};
    return raise_rank(set, facts, {set.outranks, set.highest.generation + 1});
  }
  if (lacks_rank(set, facts)) return raise_rank(set, facts, {set.outranks, set.highest.generation});
  return set.primary.none() || set.primary == facts.self ? claim_data(set, facts)
                                                         : give_way(set, facts);
}

Step step_with_lease(const CopySet& set, const LocalFacts& facts) {
  return facts.too_old(set) || facts.awaits_owner ? Step{} : promotion(set, facts);
}

bool moves_from(const CopySet& set, const NodeId& node) {
  return set.transfer && set.transfer->mode == TransferDoc::Mode::kCarry &&
         set.transfer->from == node && !set.arrived && set.heir.none();
}

const CopyLink* link_to(const CopierFacts& facts, const CopySet& set, const NodeId& peer) {
  const auto at = std::ranges::find_if(facts.links, [&](const CopyLink& link) {
    return link.peer == peer && !link.part &&
           (link.items == set.items || link.items == set.all_items());
  });
  return at == facts.links.end() ? nullptr : &*at;
}

const CopyLink* part_link(const CopierFacts& facts, const CopySet& set, const NodeId& peer,
                          const StorageItem* item) {
  if (!set.has_fates()) return link_to(facts, set, peer);
  const StorageItem wanted = item == nullptr ? set.lead().front() : *item;
  const auto at = std::ranges::find_if(facts.links, [&](const CopyLink& link) {
    return link.peer == peer && link.part && std::ranges::binary_search(link.items, wanted);
  });
  return at == facts.links.end() ? nullptr : &*at;
}

CopyJob in_parts(CopyJob job, const CopySet& set) {
  // The first claim is of all or nothing, since an item without one counts as left elsewhere.
  if (set.primary.none() && job.kind == CopyJob::Kind::kClaim) return job;
  job.elsewhere = set.elsewhere;
  for (const PartFate& part : set.fates) {
    std::vector<StorageItem> own;
    std::ranges::set_intersection(part.items, job.items, std::back_inserter(own));
    if (!own.empty()) job.parts.push_back(std::move(own));
  }
  return job;
}

}  // namespace kith
