#include "failover/copy_sets.h"

#include <algorithm>
#include <cassert>
#include <set>
#include <tuple>
#include <utility>

#include "base/defects.h"
#include "base/hash.h"
#include "base/move_commands.h"
#include "base/size_text.h"
#include "failover/part_fates.h"
#include "failover/policy.h"
#include "failover/storage_rules.h"
#include "failover/terms.h"
#include "state/unit_service.h"

namespace kith {
namespace {

using Succession = CopySet::Succession;
using Phase = CopySet::Phase;
using Code = ReasonCode;

const PublishedCopy* record_on(const StorageView::Host& host, const StorageItem& item) {
  return host.copies == nullptr ? nullptr : host.copies->find(item);
}

/// Databases do not read another processor's files. An unknown architecture may be the same.
bool same_architecture(const StorageView::Host& a, const StorageView::Host& b) {
  const auto of = [](const StorageView::Host& host) {
    return host.node == nullptr ? "" : host.node->engine.architecture;
  };
  return of(a).empty() || of(b).empty() || of(a) == of(b);
}

bool never_created(const StorageHosts& hosts, const StorageUnit& unit, const StorageItem& item) {
  const auto had_it = [&](uint32_t host) {
    return record_on(hosts[host], item) != nullptr || hosts.used(item, host) != 0;
  };
  return hosts.where(had_it).empty() && hosts.holders(*unit.service, item).empty() &&
         hosts.having(*unit.service, item, Presence::kEmpty).empty();
}

/// A project names all of its mounts, also network shares and those of a service that never ran.
bool nothing_local(const StorageHosts& hosts, const StorageUnit& unit, const StorageItem& item) {
  const StorageView::Service& service = *unit.service;
  const auto recorded = [&](uint32_t host) { return record_on(hosts[host], item) != nullptr; };
  if (service.needs->copies.project.empty() || !hosts.where(recorded).empty()) return false;
  const bool unused =
      unit.doc().spec.replicas == 0 || !hosts.having(service, item, Presence::kUnmounted).empty();
  return hosts.shared(service, item) || (unused && hosts.holders(service, item).empty());
}

class CopyPlanner {
 public:
  CopyPlanner(const StorageView& view, const StorageHosts& hosts, const StorageGroup& group)
      : view_(view), hosts_(hosts), group_(group) {}

  std::optional<CopySet> run() {
    read_policy();
    find_transfer();
    if (set_.since.empty() && !set_.transfer && !set_.overtaken) return std::nullopt;
    for (const StorageUnit& unit : group_) set_.members.push_back({unit.doc().name, unit.slot, {}});
    find_home();
    find_unfit();
    find_unlinked();
    find_primary();
    set_.has_fates() ? divide() : drop_joining();
    find_alone();
    judge_transfer();
    set_.highest = highest_rank(view_, set_.all_items());
    set_.highest.generation =
        std::max(set_.highest.generation, highest_rank(view_, set_.elsewhere).generation);
    for (const StorageItem& item : set_.items)
      set_.highest.generation = std::max(set_.highest.generation, void_until(item));
    if (primary_) list_candidates();
    find_heir();
    decide();
    find_term();
    assert(set_.consistent());
    return std::move(set_);
  }

 private:
  /// Where members disagree, the more careful value counts.
  void read_policy() {
    CopyPolicy& policy = set_.policy;
    for (const StorageUnit& unit : group_) {
      const CopyPolicy& own = unit.service->needs->copies;
      if (own.count < 2) continue;
      if (set_.since.empty()) policy = own;
      policy.count = std::max(policy.count, own.count);
      policy.interval = std::min(policy.interval, own.interval);
      policy.delay = std::max(policy.delay, own.delay);
      policy.max_lag = std::min(policy.max_lag, own.max_lag);
      policy.sync = std::max(policy.sync, own.sync);
      policy.binds.insert(policy.binds.end(), own.binds.begin(), own.binds.end());
      const uint64_t since =
          hash_combine(stable_hash(unit.doc().id), unit.doc().storage.copies_since) >> 16;
      if (std::ranges::count(set_.since, since) == 0) set_.since.push_back(since);
    }
    if (set_.since.empty()) return;
    set_.items = copied_items(hosts_, group_, policy.binds, false);
    if (!policy.project.empty() && !view_.drafting)
      std::erase_if(set_.items, [&](const StorageItem& item) { return not_created(item); });
    if (set_.items.empty() && policy.project.empty()) set_.fault = reason(Code::kNothingToCopy);
    const GroupFailover failover = group_failover(group_, set_.items);
    set_.failover = failover.policy;
    if (view_.promoting && !set_.fails_over()) set_.failover = Failover::kEager;
    if (failover.mixed) set_.fault = reason(Code::kMixedPolicy);
  }

  /// An added service that cannot start must not hold up the rounds of the whole project.
  bool not_created(const StorageItem& item) const {
    for (const StorageUnit& unit : group_)
      for (const StorageNeed& need : unit.service->needs->items)
        if (need.item == item) return never_created(hosts_, unit, item);
    return false;
  }

  bool joins(const StorageItem& item) const {
    return unit_or_empty(set_.policy).joining.contains(item);
  }

  /// A move of such a unit concerns whatever its primary has at the time.
  void divide() {
    const auto claim = [&](uint32_t host, const StorageItem& item) {
      const PublishedCopy* record = claim_of(host, item);
      return record == nullptr || handover_outdated(host, item) ? nullptr : record;
    };
    find_fates(hosts_, primary_, claim, set_);
    if (set_.transfer) set_.transfer->items = set_.items;
  }

  /// In a unit without fates, one project's first copy must not keep all from failing over.
  void drop_joining() {
    if (!primary_ ||
        (hosts_.present(*primary_) && !set_.reached(set_.primary, Unfit::Stage::kGivenUp)))
      return;
    for (const auto& [node, state] : set_.record.standbys)
      if (const auto host = hosts_.find(node))
        std::erase_if(set_.items, [&](const StorageItem& item) {
          const PublishedCopy* source = record_on(hosts_[*primary_], item);
          return joins(item) &&
                 (source == nullptr || whole_standbys(hosts_[*host], {item}).empty() ||
                  record_on(hosts_[*host], item)->copy.lineage.seed != source->copy.lineage.seed);
        });
  }

  void find_transfer() {
    for (const TransferDoc* transfer : view_.transfers) {
      const auto is_moved = [&](const StorageUnit& unit) {
        return unit.doc().id == transfer->service_id &&
               (!unit.pinned() || unit.slot == transfer->slot.index);
      };
      if (std::ranges::none_of(group_, is_moved) || !hosts_.find(transfer->to) ||
          !hosts_.find(transfer->from))
        continue;
      if (!set_.transfer || set_.transfer->decisions < transfer->decisions)
        set_.transfer = *transfer;
    }
    if (!set_.transfer) return;
    const TransferDoc& transfer = *set_.transfer;
    const auto unmoved = [&](const auto& count) {
      const auto before = transfer.moves.find(count.first);
      return before != transfer.moves.end() && count.second <= before->second;
    };
    std::vector<StorageItem> needed = copied_items(hosts_, group_, set_.items, true);
    if (transfer.mode != TransferDoc::Mode::kCarry)
      std::erase_if(needed, [&](const StorageItem& item) { return joins(item); });
    if (!transfer.refused.empty() ||
        std::ranges::none_of(move_counts(group_, transfer.slot), unmoved))
      set_.transfer.reset();
    else if (!set_.has_fates() && !std::ranges::includes(transfer.items, needed))
      overtake("its services have got other volumes meanwhile");
  }

  void overtake(const char* why) {
    set_.overtaken = std::exchange(set_.transfer, std::nullopt);
    set_.overtaken->refused = why;
  }

  /// A new unit gets its setting a moment after its service.
  void find_home() {
    if (!set_.policy.unit) return;
    set_.home = group_.front().service->home;
    if (const auto origin = hosts_.find(set_.policy.unit->origin); origin && set_.home.empty())
      set_.home = hosts_.name(*origin);
  }

  void find_unfit() {
    for (uint32_t host = 0; host < hosts_.size(); ++host)
      if (hosts_.present(host) && hosts_[host].info != nullptr)
        for (const Unfit& unfit : hosts_[host].info->unfit)
          if (unfit.set == set_.name()) set_.unfit[hosts_[host].id] = unfit;
  }

  void find_unlinked() {
    for (const StorageUnit& unit : group_)
      for (const Ipv4 address : unit.doc().spec.floating)
        for (const StorageView::Host& host : view_.hosts)
          if (host.info != nullptr && link_for(host.info->addresses, address) == nullptr)
            set_.unlinked.emplace(host.id, address);
  }

  /// ListedVolume::void_until; 0 for any other item.
  uint64_t void_until(const StorageItem& item) const {
    for (const StorageUnit& unit : group_)
      for (const auto& [path, volume] : listed_volumes(unit.doc(), unit.key().index))
        if (volume.name == item.name) return volume.void_until;
    return 0;
  }

  /// The host's record of the item, if it claims to be the primary or to have named the next.
  const PublishedCopy* claim_of(uint32_t host, const StorageItem& item) const {
    const PublishedCopy* record = record_on(hosts_[host], item);
    if (record == nullptr) return nullptr;
    const Copy& copy = record->copy;
    const bool primary = copy.role == CopyRole::kPrimary;
    if (primary ? !copy.successor.none()
                : copy.role != CopyRole::kClosed || !hosts_.find(copy.successor))
      return nullptr;
    const uint64_t outdated = void_until(item);
    if (std::ranges::binary_search(set_.items, item) &&
        (outdated == 0 || copy.rank.generation > outdated) &&
        std::ranges::find_first_of(record->since, set_.since) != record->since.end())
      return record;
    if (!set_.transfer) return nullptr;
    const TransferDoc& transfer = *set_.transfer;
    const bool of_this_move = copy.rank.decisions >= transfer.decisions;
    if (hosts_[host].id == transfer.to) return primary && of_this_move ? record : nullptr;
    const bool source =
        hosts_[host].id == transfer.from && transfer.mode == TransferDoc::Mode::kCarry;
    return source && (primary || of_this_move) ? record : nullptr;
  }

  bool runs_on(uint32_t host) const {
    return hosts_.present(host) && std::ranges::any_of(group_, [&](const StorageUnit& unit) {
             return std::ranges::any_of(unit.service->tasks, [&](const StorageView::Task& task) {
               return task.running && task.node == hosts_[host].id &&
                      (!unit.pinned() || task.slot == unit.slot);
             });
           });
  }

  /// The host closed its copy, but failed before it published that. A failover has promoted
  /// another copy since, and the successor no longer has the round that it was handed.
  bool handover_outdated(uint32_t host, const StorageItem& item) const {
    const Copy& closed = claim_of(host, item)->copy;
    if (closed.role != CopyRole::kClosed) return false;
    const auto later = [&](const Copy& copy) {
      return copy.rank.generation > closed.rank.generation;
    };
    if (const PublishedCopy* next = record_on(hosts_[*hosts_.find(closed.successor)], item);
        next != nullptr && next->copy.whole() && !later(next->copy))
      return false;
    const auto promoted = [&](uint32_t other) {
      const PublishedCopy* claim = claim_of(other, item);
      return claim != nullptr && claim->copy.role == CopyRole::kPrimary && later(claim->copy);
    };
    return !hosts_.where(promoted).empty();
  }

  /// A standby gets the rank of a restore only with its data. Until then it would undo the restore,
  /// however recent its last round is.
  bool lacks_restore(std::optional<uint32_t> host) const {
    if (set_.record.copy.restored == 0 || set_.items.empty()) return false;
    const PublishedCopy* record = host ? record_on(hosts_[*host], set_.lead().front()) : nullptr;
    return record == nullptr || record->copy.rank.decisions < set_.record.copy.restored;
  }

  /// The hosts that claim each item. An earlier primary may still claim one that joins.
  std::map<StorageItem, StorageHosts::Set> claimants() const {
    std::map<StorageItem, StorageHosts::Set> out;
    for (const StorageItem& item : set_.deciding_items())
      if (!joins(item))
        out[item] = hosts_.where([&](uint32_t host) { return claim_of(host, item) != nullptr; });
    return out;
  }

  /// A claim that has lost, and the winner's of the same item. Ranks of different items do not
  /// compare, because each item has its own past.
  struct Rivalry {
    const PublishedCopy* rival = nullptr;
    const PublishedCopy* winner = nullptr;
    [[nodiscard]] bool open() const { return !rival->copy.rank.below(winner->copy.rank); }
  };

  void find_primary() {
    const std::map<StorageItem, StorageHosts::Set> claims = claimants();
    // A promotion by 0.4.0 may have left the ranks equal, and a task record outlives its host.
    std::set<uint32_t> succeeded;
    for (const auto& [item, hosts] : claims)
      for (const uint32_t host : hosts)
        for (const uint32_t other : hosts)
          if (took_over_from(claim_of(other, item)->copy, claim_of(host, item)->copy))
            succeeded.insert(host);
    std::map<uint32_t, const PublishedCopy*> winners;
    std::map<uint32_t, Rivalry> losers;
    for (const auto& claimed : claims) {
      const auto claim = [&](uint32_t host) { return claim_of(host, claimed.first); };
      const auto standing = [&](uint32_t host) {
        const Copy& copy = claim(host)->copy;
        return std::tuple(!handover_outdated(host, claimed.first), copy.rank.decisions,
                          copy.rank.generation, copy.role, !succeeded.contains(host), runs_on(host),
                          hosts_.present(host), host);
      };
      if (claimed.second.empty()) continue;
      const uint32_t best = std::ranges::max(claimed.second, {}, standing);
      winners.emplace(best, claim(best));
      for (const uint32_t host : claimed.second) {
        if (host == best) continue;
        const Rivalry rivalry{claim(host), claim(best)};
        if (!losers.contains(host) || rivalry.open()) losers[host] = rivalry;
      }
    }
    const bool any = !winners.empty();
    std::erase_if(winners, [&](const auto& winner) { return losers.contains(winner.first); });
    if (winners.size() != 1) {
      split_ = any;
      // Also those that are down, since theirs may be the newer side.
      std::vector<std::string> sides;
      for (uint32_t host = 0; host < hosts_.size(); ++host)
        if ((winners.contains(host) || losers.contains(host)) && hosts_[host].node != nullptr)
          sides.push_back(hosts_.name(host));
      if (any)
        set_.fault = reason(Code::kPrimariesSplit, {},
                            {move_commands("--no-copy " + set_.subject().name, std::move(sides))});
      return;
    }
    primary_ = winners.begin()->first;
    set_.primary = hosts_[*primary_].id;
    set_.record = *winners.begin()->second;
    for (auto& [node, state] : set_.record.standbys)
      if (lacks_restore(hosts_.find(node))) state = StandbyState::kCopying;
    for (const StorageItem& item : set_.deciding_items())
      if (const PublishedCopy* claim = claim_of(*primary_, item))
        set_.outranks = std::max(set_.outranks, claim->copy.rank.decisions);
    const Copy& own = set_.record.copy;
    if (own.role != CopyRole::kPrimary) return;
    for (const auto& [host, rivalry] : losers) {
      const Copy& rival = rivalry.rival->copy;
      const bool closed = rival.role != CopyRole::kPrimary;
      if (closed && !rivalry.winner->copy.rank.below(rival.rank)) continue;
      set_.outranks = std::max(set_.outranks, rival.rank.decisions);
      if (!closed && prevails(host, rivalry))
        set_.contender = hosts_[host].id;
      else if (rivalry.open())
        set_.contender = set_.primary;
      else if (own.rank.automatic && own.rank.decisions == rival.rank.decisions)
        judge_rival(host, *rivalry.rival);
    }
    if (set_.contender.none()) outrank_strangers();
  }

  /// A host that is down may have a promotion or a restore that it has never published. A primary
  /// that serves under the lease meanwhile outranks those with a later term.
  void find_term() {
    if (!set_.leased() || set_.phase != Phase::kServing) return;
    const uint64_t term = term_in(set_.outranks);
    const auto in_term = [&](uint32_t host) {
      return !hosts_.present(host) && std::ranges::any_of(set_.items, [&](const StorageItem& item) {
        const PublishedCopy* record = record_on(hosts_[host], item);
        return record != nullptr && record->copy.whole() &&
               term_in(record->copy.rank.decisions) == term;
      });
    };
    if (!hosts_.where(in_term).empty() && !in_minority()) set_.outranks += kTermDecisions;
  }

  /// A user has started the set there without a majority, and none has been back since.
  bool started_alone(uint32_t host) const {
    const CopiesDoc* doc = hosts_[host].copies;
    if (doc == nullptr || doc->alone.empty() || hosts_[host].node == nullptr) return false;
    return std::ranges::any_of(group_, [&](const StorageUnit& unit) {
      const auto start = doc->alone.find(unit.doc().id);
      if (start == doc->alone.end() || start->second.ended) return false;
      return set_.items.empty() || std::ranges::any_of(set_.items, [&](const StorageItem& item) {
               const PublishedCopy* claim = claim_of(host, item);
               return claim != nullptr && claim->copy.role == CopyRole::kPrimary &&
                      claim->copy.rank.decisions >= start->second.decisions;
             });
    });
  }

  /// Whether a user has chosen the winner's copy, on a host that knew of the rival's promotion.
  bool chosen_over(const Rivalry& rivalry) const {
    const CopyRank& rival = rivalry.rival->copy.rank;
    const CopyRank& winner = rivalry.winner->copy.rank;
    const auto chose = [&](const TransferDoc* move) {
      return move->to == set_.primary && move->refused.empty() && set_.has(move->slot) &&
             rival.decisions < move->decisions && move->decisions <= winner.decisions;
    };
    return rival.generation < winner.generation && std::ranges::any_of(view_.transfers, chose);
  }

  /// Ranks do not say which history is newer after a start alone, or until the holder of the lease
  /// has a term of its own. The one that is in use wins, and of two the one that was started alone.
  bool prevails(uint32_t host, const Rivalry& rivalry) const {
    if (!runs_on(host)) return false;
    if (started_alone(*primary_)) return !runs_on(*primary_);
    const Copy& rival = rivalry.rival->copy;
    const Copy& winner = rivalry.winner->copy;
    // The winner may have begun its term just as it was cut off, before the rival's promotion.
    const bool unheard_term = term_in(rival.rank.decisions) + 1 == term_in(winner.rank.decisions) &&
                              rival.rank.generation > winner.rank.generation;
    const bool later = term_in(rival.rank.decisions) == term_in(winner.rank.decisions) ||
                       unheard_term || took_over_from(rival, winner);
    // Only one of two tasks has the lease, and a record can be from before a boot. So this only
    // spares the rival's task, and its host raises its rank if that task is not frozen.
    const bool succeeded = runs_on(*primary_) && took_over_from(winner, rival);
    return started_alone(host) || (set_.leased() && later && !succeeded && !chosen_over(rivalry));
  }

  void find_alone() {
    const NodeId& winner = set_.contender.none() ? set_.primary : set_.contender;
    for (uint32_t host = 0; host < hosts_.size(); ++host)
      if ((set_.items.empty() ? hosts_.present(host) : hosts_[host].id == winner) &&
          started_alone(host))
        set_.alone = hosts_[host].id;
  }

  bool is_heard(uint32_t host) const {
    return hosts_.present(host) && hosts_[host].info != nullptr;
  }

  /// Half of the hosts have promoted a standby, and the old primary is back. It wins if it has
  /// served on. But a history without writes loses to one with writes.
  void judge_rival(uint32_t host, const PublishedCopy& rival) {
    const bool served = runs_on(host) && !rival.absent;
    bool wins = served;
    // After a second promotion, the primary's history has the writes of the first.
    const std::vector<Branch>& branches = set_.record.copy.lineage.branches;
    if (is_heard(host) && is_heard(*primary_) && branches.size() > 1 &&
        branches[1].id == rival.copy.lineage.branch()) {
      set_.rival = hosts_[host].id;
      const OwnWrites favourite = (served ? rival : set_.record).writes;
      const OwnWrites other = (served ? set_.record : rival).writes;
      if (favourite == OwnWrites::kUnchecked)
        set_.comparer = served ? set_.rival : set_.primary;
      else if (favourite == OwnWrites::kNone && other == OwnWrites::kUnchecked)
        set_.comparer = served ? set_.primary : set_.rival;
      else if (favourite == OwnWrites::kNone && other == OwnWrites::kSome)
        wins = !served;
    }
    if (wins) set_.contender = hosts_[host].id;
  }

  /// The primary of an earlier service has no claim, but follows only a higher rank than its own.
  void outrank_strangers() {
    for (uint32_t host = 0; host < hosts_.size(); ++host)
      for (const StorageItem& item : set_.items) {
        const PublishedCopy* record = record_on(hosts_[host], item);
        if (record == nullptr || host == primary_ || record->copy.role == CopyRole::kStandby ||
            claim_of(host, item) != nullptr || !set_.record.standbys.contains(hosts_[host].id) ||
            record->copy.rank.below(set_.record.copy.rank))
          continue;
        set_.contender = set_.primary;
        set_.outranks = std::max(set_.outranks, record->copy.rank.decisions);
      }
  }

  /// A failover or a later decision may have overtaken the move.
  void judge_transfer() {
    if (split_ && set_.transfer && set_.transfer->mode == TransferDoc::Mode::kCarry)
      overtake("its volumes have their primary copies on different hosts");
    if (!set_.transfer || !primary_) return;
    const TransferDoc& transfer = *set_.transfer;
    const Copy& copy = set_.record.copy;
    const bool carries = transfer.mode == TransferDoc::Mode::kCarry;
    const bool decided = copy.rank.decisions >= transfer.decisions;
    set_.arrived =
        set_.primary == transfer.to && copy.role == CopyRole::kPrimary && (decided || carries);
    if (set_.arrived || (carries && copy.successor == transfer.to)) return;
    if (decided || (carries && set_.primary != transfer.from))
      overtake("another host has become the primary meanwhile");
  }

  void list_candidates() {
    if (set_.items.empty()) return;
    StorageHosts::Set hosts = StorageRules(hosts_, group_).suiting();
    std::erase_if(hosts, [&](uint32_t host) {
      const NodeView* node = hosts_[host].node;
      return host == *primary_ || node == nullptr || node->liveness == Liveness::kLeft ||
             hosts_.successor(host) || !same_architecture(hosts_[host], hosts_[*primary_]);
    });
    std::vector<std::tuple<bool, bool, int, ptrdiff_t, uint64_t, NodeId>> ranked;
    for (const uint32_t host : hosts) {
      const NodeId& id = hosts_[host].id;
      const std::string why = set_.unfit.contains(id)
                                  ? set_.unfit.at(id).cause
                                  : obstacle(hosts_, group_, set_.items, *primary_, host);
      if (!why.empty()) set_.obstacles[id] = why;
      const PublishedCopy* record = record_on(hosts_[host], set_.lead().front());
      const bool named = hosts_.name(host) == set_.policy.standby;
      const int head_start = (record == nullptr                        ? 0
                              : record->copy.successor == set_.primary ? 4
                                                                       : 2) +
                             (!named           ? 0
                              : is_current(id) ? 3
                                               : 1);
      ranked.emplace_back(!why.empty() || lacks_device(group_, hosts_[host].node),
                          !hosts_.usable(host), -head_start,
                          -members_preferring(group_, *hosts_[host].node),
                          hash_combine(set_.items.front().hash(), id.short_id()), id);
    }
    std::ranges::sort(ranked);
    for (const auto& one : ranked) set_.candidates.push_back(std::get<NodeId>(one));
  }

  void inherit(const NodeId& heir, Succession how, std::vector<StorageItem> items) {
    set_.heir = heir;
    set_.how = how;
    const bool chosen = how == Succession::kChoice;
    set_.inherits = chosen || how == Succession::kFailover
                        ? inherited_items(hosts_, *hosts_.find(heir), chosen, set_, items)
                        : std::move(items);
  }

  bool in_minority() const {
    std::vector<NodeView> nodes;
    for (const StorageView::Host& host : view_.hosts)
      if (host.node != nullptr) nodes.push_back(*host.node);
    return quorum_of(nodes) == Quorum::kMinority;
  }

  /// A primary stops only for a standby that will take over, and will then run something.
  bool could_relieve(uint32_t standby) const {
    return is_heard(standby) && start_doubt(hosts_[standby].info) == nullptr && !in_minority() &&
           (!set_.has_fates() || would_run_a_project(set_, hosts_[standby].id));
  }

  void find_heir() {
    using enum TransferDoc::Mode;
    const bool gave_up = primary_ && set_.reached(set_.owner(), Unfit::Stage::kGivenUp);
    const bool fenced = gave_up && set_.reached(set_.owner(), Unfit::Stage::kFenced);
    if (set_.transfer && set_.transfer->mode != kCarry && !set_.arrived) {
      const TransferDoc& move = *set_.transfer;
      set_.relieved = gave_up && move.mode == kPromote && set_.owner() == set_.primary &&
                      move.to != set_.primary && is_heard(*hosts_.find(move.to));
      if (set_.relieved && !fenced) return;
      return inherit(move.to, move.mode == kTake ? Succession::kTake : Succession::kChoice,
                     move.items);
    }
    if (!primary_) return;
    const Copy& copy = set_.record.copy;
    if (copy.role == CopyRole::kClosed) {
      std::vector<StorageItem> sent;
      for (const auto& [item, record] : hosts_[*primary_].copies->copies)
        if (record.copy.role == CopyRole::kClosed && record.copy.round == copy.round)
          sent.push_back(item);
      inherit(copy.successor, Succession::kHandover, std::move(sent));
    }
    const uint32_t owner = *hosts_.find(set_.owner());
    if ((hosts_.present(owner) && !gave_up) || set_.items.empty()) return;
    if (const auto next = hosts_.successor(owner);
        !gave_up && next && hosts_.present(*next) && copy.role == CopyRole::kPrimary &&
        std::ranges::any_of(group_, [&](const StorageUnit& unit) {
          return StorageRules(hosts_, group_).has_data(unit, *next);
        }))
      return inherit(hosts_[*next].id, Succession::kReinstall, set_.items);
    // No lease would stop a host that runs it alone.
    const auto standby =
        set_.fails_over() && set_.alone.none() ? newest_standby(true) : std::nullopt;
    if (!standby) return;
    if (gave_up && !could_relieve(*standby)) return;
    set_.relieved = gave_up;
    if (!gave_up || fenced) inherit(hosts_[*standby].id, Succession::kFailover, set_.items);
  }

  bool is_current(const NodeId& standby) const {
    const auto state = set_.record.standbys.find(standby);
    return state != set_.record.standbys.end() && state->second == StandbyState::kCurrent;
  }

  /// The replies of all parts that run have waited for standbys.
  bool is_synchronous() const {
    if (!primary_ || hosts_[*primary_].copies == nullptr) return false;
    bool any = false;
    for (const PublishedSync& part : hosts_[*primary_].copies->sync) {
      if (std::ranges::count(set_.items, part.item) == 0) continue;
      if (part.cause != AsyncCause::kNone) return false;
      any = true;
    }
    return any;
  }

  /// In how many parts of the set the primary's replies have not waited for that standby.
  ptrdiff_t times_passed_over(const NodeId& standby) const {
    if (!primary_) return 0;
    return std::ranges::count_if(hosts_[*primary_].copies->sync, [&](const PublishedSync& part) {
      return part.passed_over.contains(standby) && std::ranges::count(set_.items, part.item) != 0;
    });
  }

  /// `fresh`: one that may be promoted without a user.
  std::optional<uint32_t> newest_standby(bool fresh) const {
    std::optional<
        std::tuple<uint64_t, uint64_t, ptrdiff_t, ptrdiff_t, uint64_t, ptrdiff_t, uint32_t>>
        best;
    for (uint32_t host = 0; host < hosts_.size(); ++host) {
      const NodeId& id = hosts_[host].id;
      // An incompatible host decides for itself. A primary of this version calls its copy stale.
      const bool acts = hosts_.usable(host) || (hosts_[host].incompatible && hosts_.keeps(host));
      if (!acts || set_.unfit.contains(id) || !has_whole_copy(hosts_[host], set_.lead())) continue;
      const PublishedCopy& record = *record_on(hosts_[host], set_.lead().front());
      const auto state = set_.record.standbys.find(id);
      const bool followed =
          state != set_.record.standbys.end() && !record.stale &&
          (state->second == StandbyState::kCurrent || state->second == StandbyState::kLagging) &&
          std::ranges::count(set_.candidates, id) != 0 && !set_.obstacles.contains(id);
      if (host != primary_ &&
          (fresh ? !followed : record.copy.lineage.seed != set_.record.copy.lineage.seed))
        continue;
      uint64_t sequence = 0;
      for (const StorageItem& item : set_.items)
        if (const PublishedCopy* one = record_on(hosts_[host], item))
          sequence += one->copy.lineage.sequence;
      const auto follows = [&](const PartFate& part) {
        return fresh && part.follows_to.contains(id);
      };
      // The newer copy wins over the fitter host, unless both have every commit.
      const ptrdiff_t followers = std::ranges::count_if(set_.fates, follows);
      const std::tuple standing(record.copy.rank.decisions, record.copy.rank.generation,
                                -times_passed_over(id), is_synchronous() ? followers : 0, sequence,
                                followers, host);
      best = std::max(best.value_or(standing), standing);
    }
    return best ? std::optional(std::get<uint32_t>(*best)) : std::nullopt;
  }

  Reason reason(Code code, std::optional<uint32_t> host = {},
                std::vector<std::string> details = {}) const {
    return {code, group_.front().key(), host ? hosts_.name(*host) : "", std::move(details)};
  }

  /// What a user would undo by starting on the standby's copy, with the other choice.
  std::string outdated_by(uint32_t host, uint32_t standby) const {
    const std::string instead = ", bring " + hosts_.name(host) + " back instead";
    if (lacks_restore(standby))
      return ". That copy is from before the last restore. To keep the restored data" + instead;
    if (const std::string half = half_copied(hosts_[host], hosts_[standby], set_.items);
        !half.empty())
      return ". " + half + ". To keep all of it" + instead;
    const StorageItem* item = replaced_since(hosts_[host], hosts_[standby], set_.items);
    const auto state = set_.record.standbys.find(hosts_[standby].id);
    if (item == nullptr || state == set_.record.standbys.end() ||
        state->second != StandbyState::kCopying)
      return ". To keep those writes" + instead;
    return ". That copy is from before " + item->text() + " was replaced. To keep the new content" +
           instead;
  }

  /// For a host that is down, with the way around it.
  Reason waits_for_host(uint32_t host) const {
    const std::string down = hosts_.names({host});
    if (const auto standby = set_.items.empty() ? std::nullopt : newest_standby(false))
      return reason(Code::kPrimaryDown, host,
                    {down, hosts_.name(*standby), outdated_by(host, *standby)});
    if (primary_ && host != primary_ && hosts_.present(*primary_))
      return reason(Code::kSuccessorDown, host, {down, hosts_.name(*primary_)});
    for (const auto& [node, unfit] : set_.unfit)
      if (set_.record.standbys.contains(node))
        return reason(Code::kPrimaryDownStandbyUnfit, host,
                      {down, hosts_.name(*hosts_.find(node)), unfit.cause});
    for (const auto& [node, state] : set_.record.standbys)
      if (const auto other = hosts_.find(node);
          other && hosts_.usable(*other) && !whole_standbys(hosts_[*other], set_.items).empty())
        return reason(
            Code::kPrimaryDownPartlyCopied, host,
            {down, hosts_.name(*other), no_copy_outcome(hosts_, group_, set_.items, *other)});
    return reason(Code::kPrimaryDownUncopied, host, {down});
  }

  Phase find_phase() const {
    if (!primary_ && !set_.transfer) return split_ ? Phase::kSplit : Phase::kUnclaimed;
    if (set_.how == Succession::kFailover)
      return set_.leased() ? Phase::kAwaitingLease : Phase::kAwaitingDelay;
    if (!hosts_.present(*hosts_.find(set_.host))) return Phase::kHostDown;
    if (!set_.heir.none()) return Phase::kPromoting;
    if (split_) return Phase::kSplit;
    if (set_.relieved) return Phase::kFencing;
    if (set_.record.stopping) return Phase::kHandingOver;
    if (set_.record.unheard) return Phase::kUnheard;
    if (!set_.contender.none()) return Phase::kContested;
    if (set_.arrived) return Phase::kArrived;
    return set_.transfer ? Phase::kCopying : Phase::kServing;
  }

  /// The host that a user has chosen may yet refuse its copy. One that is down may have promoted
  /// it.
  bool serves_until_promoted() const {
    if (defective(Defect::kStopsBeforePromotion)) return false;
    const bool chosen = set_.how == Succession::kChoice || set_.how == Succession::kTake;
    return chosen && primary_ && runs_on(*primary_) && !set_.unfit.contains(set_.primary) &&
           set_.record.copy.role == CopyRole::kPrimary && hosts_.present(*hosts_.find(set_.heir));
  }

  void decide() {
    // Until an unleased failover is due, the members stay where they were.
    const bool delayed =
        set_.how == Succession::kFailover && !set_.leased() && !set_.relieved && !view_.forecasting;
    if (!set_.heir.none() && !delayed && !serves_until_promoted())
      set_.host = set_.heir;
    else if (primary_ || set_.transfer)
      set_.host = primary_ ? set_.primary : set_.transfer->from;
    set_.phase = find_phase();
    const auto host = hosts_.find(set_.host);
    const auto standby = [&](uint32_t other) {
      return set_.record.standbys.contains(hosts_[other].id);
    };
    if (delayed)
      set_.waits =
          reason(Code::kFailoverDelayed, hosts_.find(set_.heir), {span_text(set_.policy.delay)});
    if (set_.phase == Phase::kHostDown) set_.waits = waits_for_host(*host);
    if (set_.phase == Phase::kPromoting)
      set_.waits = reason(Code::kSwitching, hosts_.find(set_.heir));
    if (set_.phase == Phase::kHandingOver) set_.waits = reason(Code::kHandingOver, host);
    if (set_.phase == Phase::kFencing)
      set_.waits = reason(Code::kFencing, host, {set_.unfit.at(set_.host).cause});
    if (set_.phase == Phase::kUnheard)
      set_.waits = reason(Code::kStandbyUnheard, host, {hosts_.names(hosts_.where(standby))});
    // The move that these suggest would leave it without a lease.
    const auto& labels = group_.front().doc().spec.labels;
    if (const auto project = labels.find("com.docker.stack.namespace");
        (set_.phase == Phase::kUnheard || set_.waits.code == Code::kPrimaryDown) && set_.leased() &&
        project != labels.end() && !view_.forecasting && in_minority())
      set_.waits =
          reason(Code::kNoMajority, set_.phase == Phase::kUnheard ? host : newest_standby(false),
                 {project->second});
  }

  const StorageView& view_;
  const StorageHosts& hosts_;
  const StorageGroup& group_;
  CopySet set_;
  std::optional<uint32_t> primary_;
  bool split_ = false;
};

}  // namespace

bool CopySet::consistent() const {
  if (heir.none() != (how == Succession::kNone) || (arrived && !transfer)) return false;
  const bool at_primary =
      !primary.none() && host == primary && heir.none() && record.copy.role == CopyRole::kPrimary;
  const bool takes_over = how == Succession::kFailover && !primary.none() && fails_over();
  switch (phase) {
    case Phase::kUnclaimed:
      return primary.none() && host.none() && !transfer;
    case Phase::kSplit:
      return primary.none() && heir.none() && fault;
    case Phase::kServing:
      return at_primary && !waits && !transfer && contender.none();
    case Phase::kContested:
      return at_primary && !waits && !contender.none();
    case Phase::kUnheard:
      return at_primary && waits.lasting();
    case Phase::kCopying:
      return transfer && transfer->mode == TransferDoc::Mode::kCarry && heir.none() && !waits;
    case Phase::kHandingOver:
      return at_primary && waits.passing();
    case Phase::kFencing:
      return at_primary && relieved && waits.passing();
    case Phase::kPromoting:
      return !heir.none() && (host == heir || host == primary) && waits.passing();
    case Phase::kArrived:
      return at_primary && arrived && !waits;
    case Phase::kAwaitingLease:
      return takes_over && host == heir && !waits;
    case Phase::kAwaitingDelay:
      return takes_over && host == (waits ? primary : heir);
    case Phase::kHostDown:
      return !host.none() && waits.lasting();
  }
  return false;
}

bool CopySet::has(const SlotKey& slot) const {
  return std::ranges::any_of(members, [&](const SlotKey& member) {
    return member.service == slot.service && (member.index == 0 || member.index == slot.index);
  });
}

SlotKey CopySet::slot() const {
  return {members.front().service, std::max(members.front().index, 1U), {}};
}

std::optional<CopySet> plan_copy_set(const StorageView& view, const StorageHosts& hosts,
                                     const StorageGroup& group) {
  return CopyPlanner(view, hosts, group).run();
}

std::vector<StorageItem> copied_items(const StorageHosts& hosts, const StorageGroup& group,
                                      const std::vector<StorageItem>& binds, bool own_copies) {
  std::set<StorageItem> all;
  for (const StorageUnit& unit : group)
    for (const StorageNeed& need : unit.service->needs->items) {
      if (!unit.uses(need) || (unit.own_copies && need.slot == 0 && !own_copies)) continue;
      if (nothing_local(hosts, unit, need.item)) continue;
      if (is_scheduled(unit.doc().spec) && never_created(hosts, unit, need.item)) continue;
      // A named folder on a network mount stays, so that the copier refuses it.
      if (need.item.kind == StorageItem::Kind::kPath
              ? std::ranges::count(binds, need.item) != 0
              : need.data && !hosts.shared(*unit.service, need.item))
        all.insert(need.item);
    }
  for (const StorageUnit& unit : group)
    for (const StorageNeed& need : unit.service->needs->anonymous)
      if (unit.uses(need)) all.insert(need.item);
  std::vector<StorageItem> out;
  for (const StorageItem& item : all)
    if (!covers(out, item)) out.push_back(item);
  return out;
}

const Unfit* start_doubt(const NodeInfo* info) {
  if (info == nullptr) return nullptr;
  const auto at = std::ranges::find(info->unfit, std::string(), &Unfit::set);
  return at == info->unfit.end() ? nullptr : &*at;
}

bool has_whole_copy(const StorageView::Host& host, const std::vector<StorageItem>& items) {
  Copies copies;
  for (const StorageItem& item : items)
    if (const PublishedCopy* record = record_on(host, item)) copies[item] = record->copy;
  return promotable(copies, items);
}

std::vector<StorageItem> whole_standbys(const StorageView::Host& host,
                                        const std::vector<StorageItem>& items) {
  std::vector<StorageItem> out;
  for (const StorageItem& item : items)
    if (const PublishedCopy* record = record_on(host, item);
        record != nullptr && record->copy.role == CopyRole::kStandby && record->copy.whole())
      out.push_back(item);
  return out;
}

const StorageItem* replaced_since(const StorageView::Host& primary,
                                  const StorageView::Host& standby,
                                  const std::vector<StorageItem>& items) {
  for (const StorageItem& item : items) {
    const PublishedCopy* now = record_on(primary, item);
    const PublishedCopy* copied = record_on(standby, item);
    if (now != nullptr && copied != nullptr && copied->copy.whole() &&
        now->copy.content != copied->copy.content)
      return &item;
  }
  return nullptr;
}

std::string half_copied(const StorageView::Host& primary, const StorageView::Host& standby,
                        const std::vector<StorageItem>& items) {
  for (const StorageItem& item : items) {
    const PublishedCopy* now = record_on(primary, item);
    const PublishedCopy* copied = record_on(standby, item);
    if (now != nullptr && now->edited && copied != nullptr && copied->copy.whole() &&
        now->copy.content == copied->copy.content)
      return "The copy of " + item.text() +
             " may have only a part of its new content, such as half of an archive";
  }
  return {};
}

std::string no_copy_moves(const StorageHosts& hosts, const SlotKey& slot,
                          const StorageHosts::Set& among) {
  std::vector<std::string> names;
  for (const uint32_t host : among)
    if (hosts.usable(host)) names.push_back(hosts.name(host));
  return move_commands("--no-copy " + Subject::of(slot).name, std::move(names));
}

std::string no_copy_outcome(const StorageHosts& hosts, const StorageGroup& group,
                            const std::vector<StorageItem>& items, uint32_t to) {
  const std::vector<StorageItem> standbys = whole_standbys(hosts[to], items);
  std::vector<std::string> copied;
  for (const StorageItem& item : standbys) copied.push_back(item.text());
  std::set<std::string> empty;
  for (const StorageUnit& unit : group)
    for (const StorageNeed& need : unit.service->needs->items)
      if (const Presence found = hosts.presence(*unit.service, need.item, to);
          need.data && unit.uses(need) && !covers(standbys, need.item) &&
          (found == Presence::kMissing || found == Presence::kEmpty ||
           found == Presence::kUnmounted))
        empty.insert(need.item.text());
  return (copied.empty() ? "on whatever " + hosts.name(to) + " has"
                         : "on the standby copy of " + listed(copied)) +
         (empty.empty() ? ", which may be outdated"
                        : ", with " + listed({empty.begin(), empty.end()}) + " empty");
}

CopyRank highest_rank(const StorageView& view, const std::vector<StorageItem>& items) {
  CopyRank out;
  for (const StorageView::Host& host : view.hosts)
    for (const StorageItem& item : items)
      if (const PublishedCopy* record = record_on(host, item)) {
        out.decisions = std::max(out.decisions, record->copy.rank.decisions);
        out.generation = std::max(out.generation, record->copy.rank.generation);
      }
  return out;
}

const StorageItem* folder_left_behind(const StorageHosts& hosts, const StorageGroup& group,
                                      const std::vector<StorageItem>& items, uint32_t from,
                                      uint32_t to) {
  for (const StorageUnit& unit : group)
    for (const StorageNeed& need : unit.service->needs->items) {
      if (!need.data || need.item.kind != StorageItem::Kind::kPath || !unit.uses(need) ||
          covers(items, need.item))
        continue;
      const Presence there = hosts.presence(*unit.service, need.item, to);
      // What an earlier move has left there is out of date.
      const bool left_over = record_on(hosts[to], need.item) != nullptr;
      if ((there == Presence::kMissing || there == Presence::kEmpty || left_over) &&
          contains(hosts.holders(*unit.service, need.item), from))
        return &need.item;
    }
  return nullptr;
}

std::string obstacle(const StorageHosts& hosts, const StorageGroup& group,
                     const std::vector<StorageItem>& items, uint32_t from, uint32_t to) {
  const StorageRules rules(hosts, group, items);
  for (const StorageUnit& unit : group)
    if (std::string why = hosts.unable(unit.doc().spec, {to}); !why.empty()) return why;
  if (!contains(rules.suiting(), to))
    return "its constraints rule out " + hosts.name(to) + ". Change them";
  if (!same_architecture(hosts[from], hosts[to]))
    return hosts.name(from) + " is " + hosts[from].node->engine.architecture + " and " +
           hosts.name(to) + " is " + hosts[to].node->engine.architecture +
           ", and databases cannot read the files of another architecture. Use the application's "
           "own dump and restore";
  if (const StorageItem* folder = folder_left_behind(hosts, group, items, from, to))
    return "it writes to " + folder->name +
           ", which is not copied. Add that to the label io.kith.volume-binds";
  for (const StorageUnit& unit : group)
    if (const Reason wait = rules.check(unit, to, StorageRules::Start::kFirst); wait.lasting())
      return "it " + wait.text();
  return {};
}

std::map<std::string, uint64_t> move_counts(const StorageGroup& group, const SlotKey& slot) {
  const bool pinned = std::ranges::any_of(group, &StorageUnit::pinned);
  std::map<std::string, uint64_t> out;
  for (const StorageUnit& unit : group) {
    if (pinned ? !unit.pinned() : unit.doc().name != slot.service) continue;
    const uint32_t index = pinned ? unit.slot : slot.index;
    const auto& moves = unit.doc().storage.moves;
    out[started_key(unit.doc().id, index)] = moves.contains(index) ? moves.at(index) : 0;
  }
  return out;
}

}  // namespace kith
