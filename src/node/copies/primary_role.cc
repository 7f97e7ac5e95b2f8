#include "node/copies/primary_role.h"

#include <algorithm>
#include <set>
#include <utility>

#include "failover/copy_sets.h"
#include "node/store/work.h"

namespace kith {
namespace {

using namespace std::chrono_literals;

constexpr Duration kQuietWait = 5s;  ///< for the standbys' greetings, before users are told
/// A standby lags without a confirmed round for this long. Every host knows that within 30 s.
constexpr Duration kProofLasts = 28s;
constexpr Duration kFewRounds = 5s;
constexpr Duration kNotChosenAgain = 30min;
constexpr Duration kLongestRetry = 5min;
/// How long the last writes may take over a link that reports errors, and over any.
constexpr Duration kLastWritesRetried = 10s;
constexpr Duration kLastWritesLimit = 45s;

bool carries(const CopySet& set) {
  return set.transfer && set.transfer->mode == TransferDoc::Mode::kCarry && !set.arrived;
}

/// The copier has looked at the project files since the tasks stopped, and no edit is unpublished.
bool files_handed_over(const Context& ctx, const CopySet& set, const CopierFacts& facts) {
  return std::ranges::all_of(set.members, [&](const SlotKey& member) {
    const auto needs = ctx.catalog.storage_needs().find(member.service);
    if (needs == ctx.catalog.storage_needs().end()) return true;
    const auto report = facts.files.find(needs->second->copies.project);
    return report == facts.files.end() ||
           (!report->second.state.runs && report->second.edits.empty());
  });
}

const NodeView* view_of(const Context& ctx, const NodeId& node) {
  const auto at = find_node(ctx.work.view(), node);
  return at ? &ctx.work.nodes()[*at] : nullptr;
}

/// A start on other data with --no-copy begins a new lineage, and keeps no content ID.
uint64_t content_of(const Copy& copy) {
  return copy.content ^ copy.lineage.seed;
}

const PublishedCopy* published_by(const Context& ctx, const NodeId& node, const StorageItem& item) {
  const auto doc = ctx.catalog.copies().find(node);
  return doc == ctx.catalog.copies().end() ? nullptr : doc->second->find(item);
}

}  // namespace

PrimaryRole::PrimaryRole(const Context& ctx, const CopySet& set, bool promoted,
                         const NodeId& source)
    : ctx_(ctx), since_(ctx.now.mono), heard_(promoted), source_(source) {
  // The record can be from while the promotion was ending.
  for (const auto& [node, state] : set.record.standbys) {
    standbys_[node] = {node == source ? StandbyState::kCurrent : state, since_};
    standbys_[node].as_at_boot = state == StandbyState::kCurrent;
  }
  for (const StorageItem& item : set.items)
    if (const PublishedCopy* record = published_by(ctx, ctx.self(), item))
      contents_[item] = content_of(record->copy);
}

bool PrimaryRole::runs_tasks(const NodeId& node, bool active) const {
  const NodeView* view = view_of(ctx_, node);
  return view != nullptr && !ctx_.work.hidden(node) && view->runs_tasks &&
         (!active || view->availability == Availability::kActive);
}

void PrimaryRole::update(const CopySet& set, const CopierFacts& facts, const Tasks& tasks) {
  std::erase_if(standbys_, [&](const auto& one) {
    return std::ranges::count(set.candidates, one.first) == 0;
  });
  frozen_ = tasks.frozen;
  has_run_ = has_run_ || tasks.writes;
  idle_since_ = tasks.writes ? kNever : std::min(idle_since_, ctx_.now.mono);
  // Once it is fenced it sends and writes nothing, so its standbys stay as they are.
  const bool fenced = set.relieved && !set.heir.none();
  watch_content(set, facts, tasks);
  if (!fenced)
    for (auto& [node, standby] : standbys_) follow_link(set, node, facts, standby);
  listen_for_rivals(set, tasks);
  if (heard_ && successor_.none() && !fenced) choose_standbys(set, facts);
  plan_handover(set, facts, tasks);
}

/// A failover to the content from before would undo what the owner has done, however short the lag.
void PrimaryRole::watch_content(const CopySet& set, const CopierFacts& facts, const Tasks& tasks) {
  // A round from before the start may have caught the owner half way through an archive.
  if (tasks.writes && std::exchange(replaced_while_idle_, false)) {
    edits_ended_ = ctx_.now.mono;
    for (auto& [node, standby] : standbys_) standby.state = StandbyState::kCopying;
  }
  for (const StorageItem& item : set.items) {
    const auto copy = facts.copies.find(item);
    if (copy == facts.copies.end()) continue;
    const uint64_t content = content_of(copy->second);
    if (std::exchange(contents_.try_emplace(item, content).first->second, content) == content)
      continue;
    content_since_ = ctx_.now.mono;
    replaced_while_idle_ = !tasks.writes;
    for (auto& [node, standby] : standbys_) standby.state = StandbyState::kCopying;
  }
}

/// By its own record. A standby before 0.4.0 has no content IDs.
bool PrimaryRole::has_content(const CopySet& set, const NodeId& node) const {
  return std::ranges::all_of(set.items, [&](const StorageItem& item) {
    const PublishedCopy* record = published_by(ctx_, node, item);
    return record != nullptr && contents_.contains(item) &&
           content_of(record->copy) == contents_.at(item);
  });
}

void PrimaryRole::follow_link(const CopySet& set, const NodeId& node, const CopierFacts& facts,
                              Standby& standby) const {
  const CopyLink* link = link_to(facts, set, node);
  standby.as_at_boot = standby.as_at_boot && !has_run_ && !facts.up;
  // The first round with new content may have begun before this agent learnt of it.
  const bool measured = link != nullptr && link->current_at > edits_ended_ &&
                        (link->current_at > content_since_ || has_content(set, node));
  if (measured) standby.current_at = link->current_at;
  standby.greeted = standby.greeted || (link != nullptr && link->greeted);
  standby.ready = measured && link->caught_up && link->error.empty();
  // The owner may change the data of a stopped service, until the host begins to shut down.
  const Instant edits_end =
      ctx_.life.handover ? ctx_.life.handover->until - kMaxHandover : ctx_.now.mono;
  const Instant recent = edits_end - std::max(3 * set.policy.interval, kFewRounds);
  standby.has_all = measured && link->current_at >= std::max(idle_since_, recent);
  standby.failing = link == nullptr || !link->error.empty();
  const Duration lag = ctx_.now.mono - standby.current_at;
  // The voters must know soon, in case the power fails here too.
  const bool left_behind = set.leased() && ctx_.work.hidden(node) && has_run_ && !standby.has_all &&
                           quorum_of(ctx_.work.nodes()) == Quorum::kMajority;
  // If most voters cannot store that it is stale, the tasks must have stopped within the limit.
  const auto cannot_store = [&](const NodeView& host) {
    const NodeInfo* info = ctx_.catalog.info(host.id);
    return info != nullptr && !info->store_fault.empty() && host.id != ctx_.self() &&
           is_reachable(host);
  };
  const bool stale =
      lag > set.policy.max_lag ||
      (lag > set.policy.max_lag / 2 && set.leased() && lag > set.policy.interval + kFewRounds &&
       std::ranges::any_of(ctx_.work.nodes(), cannot_store));
  const StandbyState state =
      stale ? StandbyState::kStale
      : lag > std::max(3 * set.policy.interval, left_behind ? kFewRounds : kProofLasts)
          ? StandbyState::kLagging
          : StandbyState::kCurrent;
  if (measured)
    standby.state = state;
  else if (standby.state != StandbyState::kCopying)
    standby.state = std::max(standby.state, state);
}

/// While this host was down, a standby may have been promoted and written to.
void PrimaryRole::listen_for_rivals(const CopySet& set, const Tasks& tasks) {
  const Instant now = ctx_.now.mono;
  const auto up = [&](const auto& one) { return !ctx_.work.hidden(one.first); };
  const bool in_majority = quorum_of(ctx_.work.nodes()) == Quorum::kMajority;
  const bool in_company = in_majority || std::ranges::all_of(standbys_, up);
  in_company_since_ = in_company ? std::min(in_company_since_, now) : kNever;
  heard_ = heard_ || tasks.running || set.alone == ctx_.self() ||
           (in_company && now - in_company_since_ >= kToHear) ||
           std::ranges::all_of(standbys_, [](const auto& one) { return one.second.greeted; }) ||
           (set.leased() && in_majority);
}

NodeId PrimaryRole::spare(const CopySet& set) const {
  NodeId again;
  for (const NodeId& node : set.candidates) {
    if (standbys_.contains(node) || !runs_tasks(node, false)) continue;
    if (!replaced_.contains(node)) return node;
    if (again.none()) again = node;
  }
  return again;
}

void PrimaryRole::choose_standbys(const CopySet& set, const CopierFacts& facts) {
  const Instant now = ctx_.now.mono;
  std::erase_if(replaced_, [&](const auto& one) { return now - one.second > kNotChosenAgain; });
  const NodeId other = spare(set);
  const auto could_run = [&](const NodeId& node) {
    return runs_tasks(node, true) && !set.obstacles.contains(node);
  };
  NodeId lost;
  for (auto& [node, standby] : standbys_) {
    const CopyLink* link = link_to(facts, set, node);
    const bool down = !runs_tasks(node, false);
    const bool fails = facts.up && standby.state != StandbyState::kCurrent &&
                       (link == nullptr || !link->error.empty());
    const bool unfit = down || fails || (!could_run(node) && could_run(other));
    standby.unfit_since = unfit ? std::min(standby.unfit_since, now) : kNever;
    if (unfit && now - standby.unfit_since >= set.policy.delay &&
        (down || !replaced_.contains(other)))
      lost = node;
  }
  if (!lost.none() && !other.none()) {
    standbys_.erase(lost);
    replaced_[lost] = now;
  }
  const size_t wanted = set.items.empty() ? 0 : set.policy.count - 1;
  for (NodeId next; standbys_.size() < wanted && !(next = spare(set)).none();)
    standbys_[next] = {next == source_ ? StandbyState::kCurrent : StandbyState::kCopying, now};
  source_ = {};
  while (standbys_.size() > wanted)
    standbys_.erase(std::ranges::min_element(
        standbys_, {}, [](const auto& one) { return one.second.state == StandbyState::kCurrent; }));
}

NodeId PrimaryRole::fit_standby(const CopySet& set) const {
  NodeId best;
  for (const auto& [node, standby] : standbys_)
    if (runs_tasks(node, true) && !set.obstacles.contains(node) &&
        (best.none() || node == successor_ || (standby.ready && !standbys_.at(best).ready)))
      best = node;
  return best;
}

bool PrimaryRole::hands_over(const CopySet& set) const {
  const NodeId to = fit_standby(set);
  if (!ctx_.life.ends_by(Leave::kAgentStop)) return set.transfer || !to.none();
  // A handover could only kill frozen tasks, and the standby needs none to get their lease.
  return !successor_.none() ||
         (set.fails_over() && !frozen_ && !to.none() && standbys_.at(to).ready &&
          quorum_of(ctx_.work.nodes()) != Quorum::kMinority);
}

bool PrimaryRole::sent_all() const {
  if (idle_since_ == kNever) return false;
  const Duration idle = ctx_.now.mono - idle_since_;
  return std::ranges::all_of(standbys_, [&](const auto& one) {
    const auto& [node, standby] = one;
    return standby.has_all || standby.state == StandbyState::kCopying || ctx_.work.hidden(node) ||
           idle >= (standby.failing ? kLastWritesRetried : kLastWritesLimit);
  });
}

bool PrimaryRole::takeover_loses_writes(const CopySet& set) const {
  return std::ranges::any_of(set.record.standbys, [&](const auto& one) {
    const auto& [node, state] = one;
    return (state == StandbyState::kCurrent || state == StandbyState::kLagging) &&
           (!standbys_.contains(node) || standbys_.at(node).lacks_writes());
  });
}

bool PrimaryRole::falls_behind(const CopySet& set) const {
  const Instant due = ctx_.now.mono - std::max(2 * set.policy.interval, kProofLasts / 2);
  return std::ranges::any_of(standbys_,
                             [&](const auto& one) { return one.second.current_at < due; });
}

void PrimaryRole::plan_handover(const CopySet& set, const CopierFacts& facts, const Tasks& tasks) {
  const NodeView* self = view_of(ctx_, ctx_.self());
  // In a minority it would outrank a promotion that the others have made.
  const bool goes = (self != nullptr && self->availability == Availability::kDrain) ||
                    (ctx_.life.ends_by(Leave::kAgentStop) && hands_over(set));
  const bool drains = goes && quorum_of(ctx_.work.nodes()) != Quorum::kMinority;
  const NodeId to = carries(set) ? set.transfer->to : drains ? fit_standby(set) : NodeId{};
  const CopyLink* link = link_to(facts, set, to);
  // A host that leaves would stop anyway, so for it a doubtful standby is worth a try.
  const bool fit =
      !set.unfit.contains(to) && (!carries(set) || start_doubt(ctx_.catalog.info(to)) == nullptr);
  // A standby's link is about to end if the move takes more than the set's items.
  const bool works = heard_ && facts.up && link != nullptr && link->error.empty() &&
                     (!carries(set) || link->items == set.all_items()) && runs_tasks(to, true) &&
                     fit;
  if (!successor_.none() && (to != successor_ || !works)) {
    if (to == successor_) {
      handover_not_before_ = ctx_.now.mono + handover_retry_;
      handover_retry_ = std::min(2 * handover_retry_, kLongestRetry);
    }
    successor_ = {};
  } else if (works && link->caught_up && ctx_.now.mono >= handover_not_before_) {
    successor_ = to;
  }
  hand_over_ = 0;
  if (!successor_.none() && set.phase == CopySet::Phase::kHandingOver && !tasks.any &&
      (files_handed_over(ctx_, set, facts) || idle_since_ <= ctx_.now.mono - kLastWritesRetried))
    hand_over_ = carries(set) ? set.transfer->decisions : set.outranks + 1;
}

void PrimaryRole::add_orders(const CopySet& set, CopyOrders& orders) const {
  std::set<std::string> services;
  for (const SlotKey& member : set.members) services.insert(member.service);
  std::set<NodeId> peers;
  for (const auto& [node, standby] : standbys_) peers.insert(node);
  if (carries(set)) peers.insert(set.transfer->to);
  for (const NodeId& peer : peers) {
    const auto doc = ctx_.catalog.copies().find(peer);
    const NodeView* view = view_of(ctx_, peer);
    if (doc == ctx_.catalog.copies().end() || doc->second->port == 0 || view == nullptr ||
        view->address.empty())
      continue;
    orders.sends.push_back(
        {carries(set) && peer == set.transfer->to ? set.transfer->items : set.items,
         peer,
         {ctx_.peers->ways().of(peer) == Way::kApart ? mesh_address(peer).text() : view->address,
          doc->second->port},
         {services.begin(), services.end()},
         standbys_.contains(peer) ? set.policy.interval : Duration{},
         peer == successor_ ? hand_over_ : 0,
         0,
         idle_since_ != kNever,
         frozen_,
         set.policy.max_lag,
         set.parts()});
  }
}

void PrimaryRole::describe(PublishedCopy& record, bool gave_up) const {
  record.sent_all = ctx_.life.handover && sent_all();
  record.standbys.clear();
  for (const auto& [node, standby] : standbys_) {
    // The host is expected back, with writes that this standby lacks.
    const bool missed = standby.state != StandbyState::kCopying && standby.lacks_writes() &&
                        ((record.sent_all && has_run_) || (gave_up && sent_all()));
    record.standbys[node] = missed ? StandbyState::kStale : standby.state;
  }
  record.stopping = stopping();
  record.unheard = !heard_ && ctx_.now.mono - since_ >= kQuietWait;
}

}  // namespace kith
