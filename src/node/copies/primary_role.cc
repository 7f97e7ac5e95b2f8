#include "node/copies/primary_role.h"

#include <algorithm>

#include <set>
#include <utility>
#include "base/defects.h"
#include "failover/part_fates.h"

#include "failover/copy_sets.h"
#include "failover/kept_data.h"
#include "node/store/replica.h"
#include "node/store/work.h"
#include "projects/promotions.h"
#include "state/listed_images.h"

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
/// How long the target of a move has to say that it fetches an image, and then to fetch it.
constexpr Duration kImageAnswerLimit = 5s;
constexpr Duration kImageWaitLimit = 5min;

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

/// Its key in `replacements_`.
StorageItem replacement_key(const CopySet& set, const StorageItem& item) {
  return set.fate_of(item) == nullptr ? StorageItem{} : item;
}

const PublishedCopy* published_by(const Context& ctx, const NodeId& node, const StorageItem& item) {
  const auto doc = ctx.catalog.copies().find(node);
  return doc == ctx.catalog.copies().end() ? nullptr : doc->second->find(item);
}

/// A start on that standby would change files which its kept data needs. Its link can be ahead of
/// its record, in which a rewind and the whole copy appear together.
bool completes_kept_data(const CopySet& set, const CopiesDoc& theirs) {
  const auto may_be_rewound = [&](const KeptCopy& kept) {
    const PublishedCopy* record = theirs.find(kept.item);
    return kept.form == KeptCopy::Form::kWhole && kept.seed != 0 &&
           std::ranges::binary_search(set.items, kept.item) &&
           (record == nullptr || !record->copy.whole());
  };
  return kept_before_move(theirs, set.items) != nullptr ||
         (set.record.standbys.contains(theirs.node) &&
          std::ranges::any_of(theirs.kept, may_be_rewound));
}

/// The items without which the move is to fail. A host that leaves, or that has lost its link,
/// would serve nobody, so the other projects must not wait for one that cannot follow.
std::vector<StorageItem> must_follow(const Context& ctx, const CopySet& set) {
  std::vector<StorageItem> out;
  if (ctx.life.handover || (carries(set) && set.transfer->for_link) ||
      set.phase != CopySet::Phase::kHandingOver)
    return out;
  if (!set.has_fates()) return set.all_items();
  // A drain leaves such a project, but needs the target's Docker.
  if (!carries(set)) return {set.policy.unit->anchor()};
  for (const PartFate& part : set.fates)
    if (part.state != PartFate::State::kLeft && !stays_in_move(set, part) && !part.users().empty())
      out.insert(out.end(), part.items.begin(), part.items.end());
  return out;
}

}  // namespace

PrimaryRole::PrimaryRole(const Context& ctx, const CopySet& set, bool promoted,
                         const NodeId& source)
    : ctx_(ctx),
      since_(ctx.now.mono),
      had_fates_(set.has_fates()),
      heard_(promoted),
      source_(source) {
  // The record can be from while the promotion was ending.
  for (const auto& [node, state] : set.record.standbys) {
    Standby& standby = standbys_[node] = new_standby(set, node, state);
    standby.lead.as_at_boot = state == StandbyState::kCurrent;
    standby.lead.lagged_before = !promoted && state == StandbyState::kLagging;
    standby.lead.flawed = set.record.flawed.contains(node);
    for (const StorageItem& item : set.items)
      if (const PublishedCopy* own = published_by(ctx, ctx.self(), item);
          !promoted && set.fate_of(item) && own != nullptr && own->standbys.contains(node))
        standby.items[item] = {.state = own->standbys.at(node),
                               .current_at = since_,
                               .as_at_boot = own->standbys.at(node) == StandbyState::kCurrent,
                               .lagged_before = own->standbys.at(node) == StandbyState::kLagging,
                               .flawed = own->flawed.contains(node)};
  }
  for (const StorageItem& item : set.items) {
    const PublishedCopy* record = published_by(ctx, ctx.self(), item);
    if (record == nullptr) continue;
    contents_[item] = content_of(record->copy);
    if (!record->edited) continue;
    // If a task has started since, each standby only has to confirm one more round.
    Replacement& replacement = replacements_[replacement_key(set, item)];
    replacement.while_idle = true;
    replacement.edited.insert(item);
  }
}

/// The source of a handover has what it has handed over.
PrimaryRole::Standby PrimaryRole::new_standby(const CopySet& set, const NodeId& node,
                                              StandbyState state) const {
  const Progress current{StandbyState::kCurrent, ctx_.now.mono};
  if (node != source_) return {{state, ctx_.now.mono}};
  Standby out{current};
  for (const StorageItem& item : set.items)
    if (const PublishedCopy* theirs = published_by(ctx_, node, item);
        set.fate_of(item) && theirs != nullptr && theirs->copy.successor == ctx_.self())
      out.items[item] = current;
  return out;
}

/// This host cannot read its part, so no standby can get more of it.
bool PrimaryRole::is_excused(const CopySet& set, const StorageItem& item) const {
  const PartFate* part = set.fate_of(item);
  return part != nullptr && part->state == PartFate::State::kHeld;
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
    for (auto& [node, standby] : standbys_) follow_standby(set, node, facts, standby);
  confirm_edits();
  had_fates_ = set.has_fates();
  listen_for_rivals(set, tasks);
  if (heard_ && successor_.none() && !fenced) choose_standbys(set, facts);
  plan_handover(set, facts, tasks);
}

/// A failover to the content from before would undo what the owner has done, however short the lag.
void PrimaryRole::watch_content(const CopySet& set, const CopierFacts& facts, const Tasks& tasks) {
  const auto begin_again = [&](const StorageItem& key) {
    for (auto& [node, standby] : standbys_)
      (key.name.empty() ? standby.lead : standby.items[key]).state = StandbyState::kCopying;
  };
  // A round from before the start may have caught the owner half way through an archive.
  for (auto& [key, replacement] : replacements_)
    if (tasks.writes && std::exchange(replacement.while_idle, false)) {
      replacement.edits_ended = ctx_.now.mono;
      begin_again(key);
    }
  for (const StorageItem& item : set.items) {
    const auto copy = facts.copies.find(item);
    if (copy == facts.copies.end()) continue;
    const uint64_t content = content_of(copy->second);
    if (std::exchange(contents_.try_emplace(item, content).first->second, content) == content)
      continue;
    const StorageItem key = replacement_key(set, item);
    replacements_[key].since = ctx_.now.mono;
    replacements_[key].while_idle = !tasks.writes;
    if (!tasks.writes) replacements_[key].edited.insert(item);
    begin_again(key);
  }
}

void PrimaryRole::confirm_edits() {
  for (auto& entry : replacements_) {
    const StorageItem& key = entry.first;
    Replacement& replacement = entry.second;
    const auto has_later_round = [&](const auto& one) {
      const Standby& standby = one.second;
      const auto at = standby.items.find(key);
      return (at == standby.items.end() ? standby.lead : at->second).current_at >
             replacement.edits_ended;
    };
    if (!replacement.while_idle && std::ranges::all_of(standbys_, has_later_round))
      replacement.edited.clear();
  }
}

/// By its own record.
bool PrimaryRole::has_content(const std::vector<StorageItem>& items, const NodeId& node) const {
  return std::ranges::all_of(items, [&](const StorageItem& item) {
    const PublishedCopy* record = published_by(ctx_, node, item);
    return record != nullptr && contents_.contains(item) &&
           content_of(record->copy) == contents_.at(item);
  });
}

void PrimaryRole::follow_standby(const CopySet& set, const NodeId& node, const CopierFacts& facts,
                                 Standby& standby) const {
  const CopyLink* link = part_link(facts, set, node);
  standby.greeted = standby.greeted || (link != nullptr && link->greeted);
  std::erase_if(standby.items,
                [&](const auto& one) { return !std::ranges::binary_search(set.items, one.first); });
  for (const PartFate& part : set.fates)
    for (const StorageItem& item : part.items) {
      if (part.state == PartFate::State::kLeft) break;
      // A part that was left here has its standby's copy from before.
      const PublishedCopy* own = published_by(ctx_, ctx_.self(), item);
      const PublishedCopy* theirs = published_by(ctx_, node, item);
      const bool rejoins = own != nullptr && theirs != nullptr && theirs->copy.whole() &&
                           own->copy.rank.generation < set.record.copy.rank.generation;
      const Progress added{rejoins ? StandbyState::kStale : StandbyState::kCopying, ctx_.now.mono};
      // When a unit gets its anchor, each item is as current as the whole set was.
      const bool known = had_fates_ || set.policy.unit->joining.contains(item);
      follow_link(set, node, facts, &item,
                  standby.items.try_emplace(item, known ? added : standby.lead).first->second);
    }
  follow_link(set, node, facts, nullptr, standby.lead);
}

void PrimaryRole::follow_link(const CopySet& set, const NodeId& node, const CopierFacts& facts,
                              const StorageItem* item, Progress& standby) const {
  const CopyLink* link = part_link(facts, set, node, item);
  standby.as_at_boot = standby.as_at_boot && !has_run_ && !facts.up;
  const auto known = replacements_.find(item == nullptr ? StorageItem{} : *item);
  const Replacement replaced = known == replacements_.end() ? Replacement{} : known->second;
  // The first round with new content may have begun before this agent learnt of it.
  const bool measured = link != nullptr && link->current_at > replaced.edits_ended &&
                        (link->current_at > replaced.since ||
                         has_content(item == nullptr ? set.lead() : std::vector{*item}, node));
  if (measured) standby.current_at = link->current_at;
  standby.lagged_before = standby.lagged_before && !measured;
  if (link != nullptr) standby.flawed = link->flawed || (standby.flawed && !measured);
  // A drain is a user's decision, and the end of an agent is none.
  standby.ready =
      measured && link->caught_up && link->error.empty() && !(standby.flawed && ctx_.life.handover);
  // The owner may change the data of a stopped service, until the host begins to shut down.
  const Instant edits_end = ctx_.life.handover ? ctx_.life.handover->began : ctx_.now.mono;
  const Instant recent = edits_end - std::max(3 * set.policy.interval, kFewRounds);
  standby.has_all = measured && link->current_at >= std::max(idle_since_, recent);
  standby.failing = link == nullptr || !link->error.empty();
  const Duration lag = ctx_.now.mono - standby.current_at;
  // The voters must know soon, in case the power fails here too.
  const bool left_behind = set.leased() && ctx_.work.hidden(node) && has_run_ && !standby.has_all &&
                           quorum_of(ctx_.work.nodes(), true) == Quorum::kMajority;
  // If most voters cannot store that it is stale, the tasks must have stopped within the limit.
  const auto cannot_store = [&](const NodeView& host) {
    const NodeInfo* info = ctx_.catalog.info(host.id);
    return info != nullptr && !info->store_fault.empty() && host.id != ctx_.self() &&
           is_reachable(host);
  };
  // An incompatible standby takes over by its own rules, unless it reads that its copy is too old.
  const bool stale =
      is_incompatible(ctx_.catalog, node) || lag > set.policy.max_lag ||
      (standby.lagged_before && has_run_ && set.leased()) ||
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
  const bool in_majority = quorum_of(ctx_.work.nodes(), set.leased()) == Quorum::kMajority;
  const bool in_company = in_majority || std::ranges::all_of(standbys_, up);
  in_company_since_ = in_company ? std::min(in_company_since_, now) : kNever;
  heard_ = heard_ || tasks.running || set.alone == ctx_.self() ||
           (in_company && now - in_company_since_ >= kToHear) ||
           std::ranges::all_of(standbys_, [](const auto& one) { return one.second.greeted; }) ||
           (set.leased() && in_majority);
  // A successor that has stopped leaves the lease free, and that can come before its record does.
  if (set.leased() && has_run_ && (tasks.frozen || (!in_company && !tasks.running)))
    cut_off_at_ = now;
  const auto confirms = [&](const auto& one) { return one.second.lead.current_at > cut_off_at_; };
  catches_up_ = set.alone != ctx_.self() && cut_off_at_ > now - kToHear &&
                !std::ranges::all_of(standbys_, confirms);
}

NodeId PrimaryRole::spare(const CopySet& set) const {
  NodeId again;
  for (const NodeId& node : set.candidates) {
    if (standbys_.contains(node) || !runs_tasks(node, false) ||
        ctx_.store.compatibility().refuses(node))
      continue;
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
    const CopyLink* link = part_link(facts, set, node);
    const bool down = !runs_tasks(node, false);
    const bool fails = facts.up && standby.lead.state != StandbyState::kCurrent &&
                       (link == nullptr || !link->error.empty());
    // A refused peer would not learn that it was replaced, and would take over beside its
    // successor.
    const bool unfit = (down || fails || (!could_run(node) && could_run(other))) &&
                       (ctx_.work.hidden(node) || !ctx_.store.compatibility().refuses(node));
    standby.unfit_since = unfit ? std::min(standby.unfit_since, now) : kNever;
    if (unfit && now - standby.unfit_since >= set.policy.delay &&
        (down || !replaced_.contains(other)))
      lost = node;
  }
  if (!lost.none() && !other.none()) {
    standbys_.erase(lost);
    if (runs_tasks(lost, false) || !is_home_of(set, ctx_.catalog.name_of(lost)))
      replaced_[lost] = now;
  }
  const size_t wanted = set.items.empty() ? 0 : set.policy.count - 1;
  for (NodeId next; standbys_.size() < wanted && !(next = spare(set)).none();)
    standbys_[next] = new_standby(set, next, StandbyState::kCopying);
  source_ = {};
  // Only a standby says whether it could run each project, so the way home begins with that.
  const auto home = std::ranges::find_if(set.candidates, [&](const NodeId& node) {
    return is_home_of(set, ctx_.catalog.name_of(node)) && could_run(node);
  });
  const NodeId favourite = home == set.candidates.end() ? NodeId{} : *home;
  if (!favourite.none() && !standbys_.contains(favourite) && !replaced_.contains(favourite))
    standbys_[favourite] = new_standby(set, favourite, StandbyState::kCopying);
  const bool catches_up =
      standbys_.contains(favourite) && std::ranges::any_of(set.fates, [&](const PartFate& part) {
        return !part.follows_to.empty() && !part.follows_to.contains(favourite);
      });
  while (standbys_.size() > wanted + (catches_up ? 1 : 0))
    standbys_.erase(std::ranges::min_element(standbys_, {}, [&](const auto& one) {
      return std::pair(one.first == favourite, one.second.lead.state == StandbyState::kCurrent);
    }));
}

NodeId PrimaryRole::fit_standby(const CopySet& set) const {
  NodeId best;
  for (const auto& [node, standby] : standbys_)
    if (runs_tasks(node, true) && !set.obstacles.contains(node) &&
        !ctx_.store.compatibility().refuses(node) && !(standby.lead.flawed && ctx_.life.handover) &&
        (best.none() || node == successor_ ||
         (standby.lead.ready && !standbys_.at(best).lead.ready)))
      best = node;
  return best;
}

bool PrimaryRole::hands_over(const CopySet& set) const {
  const NodeId to = fit_standby(set);
  if (!ctx_.life.ends_by(Leave::kAgentStop)) return set.transfer || !to.none();
  // A handover could only kill frozen tasks, and the standby needs none to get their lease.
  return !successor_.none() ||
         (set.fails_over() && !frozen_ && !to.none() && standbys_.at(to).lead.ready &&
          quorum_of(ctx_.work.nodes()) != Quorum::kMinority);
}

bool PrimaryRole::sent_all() const {
  if (idle_since_ == kNever) return false;
  const Duration idle = ctx_.now.mono - idle_since_;
  const auto over = [&](const Progress& one) {
    return one.has_all || one.state == StandbyState::kCopying ||
           idle >= (one.failing ? kLastWritesRetried : kLastWritesLimit);
  };
  // A project that is too old for a takeover anyway does not keep the others waiting.
  const auto item_over = [&](const auto& one) {
    return over(one.second) || one.second.state == StandbyState::kStale;
  };
  return std::ranges::all_of(standbys_, [&](const auto& one) {
    const auto& [node, standby] = one;
    return ctx_.work.hidden(node) ||
           (over(standby.lead) && std::ranges::all_of(standby.items, item_over));
  });
}

std::vector<std::string> PrimaryRole::complete(const CopySet& set) const {
  const auto is_sent = [&](const StorageItem& item) {
    return std::ranges::all_of(standbys_, [&](const auto& one) {
      const Standby& standby = one.second;
      if (set.fate_of(item) == nullptr) return standby.lead.has_all;
      return standby.items.contains(item) && standby.items.at(item).has_all;
    });
  };
  std::vector<std::string> out;
  for (const auto& [key, data] : workloads_of(set))
    if (!standbys_.empty() && std::ranges::all_of(data.items, is_sent)) out.push_back(key);
  return out;
}

bool PrimaryRole::takeover_loses_writes(const CopySet& set) const {
  const auto follows = [](const PublishedCopy* record, const NodeId& node) {
    return record != nullptr && record->standbys.contains(node) &&
           (record->standbys.at(node) == StandbyState::kCurrent ||
            record->standbys.at(node) == StandbyState::kLagging);
  };
  for (const auto& [node, state] : set.record.standbys) {
    if (!follows(&set.record, node)) continue;
    if (!standbys_.contains(node) || standbys_.at(node).lead.lacks_writes()) return true;
    for (const auto& [item, progress] : standbys_.at(node).items)
      if (progress.lacks_writes() && !is_excused(set, item) &&
          follows(published_by(ctx_, ctx_.self(), item), node))
        return true;
  }
  return false;
}

bool PrimaryRole::falls_behind(const CopySet& set) const {
  const Instant due = ctx_.now.mono - std::max(2 * set.policy.interval, kProofLasts / 2);
  return std::ranges::any_of(standbys_, [&](const auto& one) {
    return one.second.lead.current_at < due ||
           std::ranges::any_of(one.second.items, [&](const auto& item) {
             return item.second.current_at < due || item.second.state != StandbyState::kCurrent;
           });
  });
}

/// A host that leaves keeps each part that the successor cannot take with its last writes. False
/// while one may yet get them.
bool PrimaryRole::choose_staying(const CopySet& set) {
  staying_.clear();
  if (carries(set) || !standbys_.contains(successor_)) return true;
  const auto theirs = ctx_.catalog.copies().find(successor_);
  const CopiesDoc* doc = theirs == ctx_.catalog.copies().end() ? nullptr : theirs->second.get();
  const std::map<StorageItem, Progress>& items = standbys_.at(successor_).items;
  Duration wait{};
  for (const PartFate& part : set.fates) {
    bool hopeless =
        part.state == PartFate::State::kHeld || !unfit_on(*set.policy.unit, part, doc).empty();
    bool works = !hopeless;
    bool sent = true;
    bool just_worked = true;
    for (const StorageItem& item : part.items) {
      const auto at = items.find(item);
      const Progress progress = at == items.end() ? Progress{} : at->second;
      // What was current a moment ago has little left to send.
      const bool recent = progress.current_at > idle_since_ - set.policy.interval - kFewRounds;
      works = works && progress.ready && (recent || progress.has_all);
      sent = sent && progress.has_all;
      just_worked = just_worked && progress.current_at > ctx_.now.mono - kFewRounds;
      hopeless = hopeless || progress.flawed || progress.state == StandbyState::kCopying ||
                 progress.state == StandbyState::kStale;
    }
    // The handover has one connection, on which a slow last round would hold up all projects.
    if (works && sent) continue;
    staying_.insert(part.items.begin(), part.items.end());
    if (works) wait = std::max(wait, kLastWritesLimit);
    // One that has sent everything may only be reconnecting at the end of the wait.
    if (!hopeless) wait = std::max(wait, kLastWritesRetried + (sent ? kFewRounds : Duration{}));
    // The wait for another part may have outlasted that.
    if (!hopeless && sent && just_worked) wait = std::max(wait, kLastWritesLimit + kFewRounds);
  }
  return wait == Duration{} || idle_since_ <= ctx_.now.mono - wait;
}

/// The tasks serve while the target of a move fetches their images, unless they are about to stop
/// or are out of reach anyway.
bool PrimaryRole::awaits_image(const CopySet& set, const Tasks& tasks) {
  Duration limit{};
  if (carries(set) && tasks.running && !ctx_.life.handover && !set.transfer->for_link) {
    const NodeInfo* target = ctx_.catalog.info(set.transfer->to);
    for (const SlotKey& member : set.members)
      if (const auto at = ctx_.catalog.services().find(member.service);
          at != ctx_.catalog.services().end() &&
          !awaited_image(at->second->spec_json, target).empty())
        limit = std::max(limit, fetches_image(at->second->spec_json, target) ? kImageWaitLimit
                                                                             : kImageAnswerLimit);
  }
  const bool lacks = limit != Duration{};
  image_awaited_since_ = lacks ? std::min(image_awaited_since_, ctx_.now.mono) : kNever;
  return lacks && ctx_.now.mono - image_awaited_since_ < limit;
}

void PrimaryRole::plan_handover(const CopySet& set, const CopierFacts& facts, const Tasks& tasks) {
  const NodeView* self = view_of(ctx_, ctx_.self());
  // In a minority it would outrank a promotion that the others have made.
  const bool goes = (self != nullptr && self->availability == Availability::kDrain) ||
                    (ctx_.life.ends_by(Leave::kAgentStop) && hands_over(set));
  const bool drains = goes && quorum_of(ctx_.work.nodes()) != Quorum::kMinority;
  const NodeId to = carries(set) ? set.transfer->to : drains ? fit_standby(set) : NodeId{};
  const CopyLink* link = part_link(facts, set, to);
  const CopyLink* whole = link_to(facts, set, to);
  if (carries(set) && hand_over_ == set.transfer->decisions && link != nullptr && link->lasting &&
      !link->error.empty()) {
    failed_move_ = hand_over_;
    handover_error_ = link->error;
  }
  // A user's move takes every part that runs. Only a standby has a connection for each.
  bool all_work = true;
  bool all_ready = !awaits_image(set, tasks);
  // The handover has one connection, on which a slow project would let all copies grow old.
  bool all_sent = true;
  for (const StorageItem& item : set.items)
    if (const PartFate* part = set.fate_of(item);
        carries(set) && part != nullptr && !stays_in_move(set, *part)) {
      const CopyLink* own = part_link(facts, set, to, &item);
      all_work = all_work && own != nullptr && (hand_over_ != 0 || own->error.empty());
      all_ready = all_ready && all_work && (own->caught_up || !standbys_.contains(to));
      if (standbys_.contains(to) && standbys_.at(to).items.contains(item) && !ctx_.life.handover)
        all_sent = all_sent && standbys_.at(to).items.at(item).has_all;
    }
  if (const auto doc = ctx_.catalog.copies().find(to);
      carries(set) && doc != ctx_.catalog.copies().end() &&
      (awaits_verdict(set, doc->second.get()) ||
       (!set.transfer->for_link && !ctx_.life.handover && completes_kept_data(set, *doc->second))))
    all_ready = false;
  // A host that leaves would stop anyway, so for it a doubtful standby is worth a try.
  const bool fit =
      !set.unfit.contains(to) && (!carries(set) || start_doubt(ctx_.catalog.info(to)) == nullptr);
  // One project's last round must not keep all of them down. They start again, and the move waits.
  const bool stalls =
      carries(set) && set.has_fates() && !successor_.none() && !ctx_.life.handover &&
      std::max(idle_since_, handover_not_before_) <= ctx_.now.mono - kLastWritesLimit;
  // A standby's link is about to end if the move takes more than the set's items.
  const bool works = heard_ && facts.up && link != nullptr && link->error.empty() && all_work &&
                     (!carries(set) || (whole != nullptr && whole->items == set.all_items())) &&
                     runs_tasks(to, true) && fit && !stalls;
  if (!successor_.none() && (to != successor_ || !works)) {
    if (to == successor_) {
      handover_not_before_ = ctx_.now.mono + handover_retry_;
      handover_retry_ = std::min(2 * handover_retry_, kLongestRetry);
    }
    successor_ = {};
  } else if (works && link->caught_up && all_ready && ctx_.now.mono >= handover_not_before_) {
    if (std::exchange(successor_, to).none()) handover_not_before_ = ctx_.now.mono;
  }
  const bool ordered = std::exchange(hand_over_, 0) != 0;
  if (!successor_.none() && set.phase == CopySet::Phase::kHandingOver && !tasks.any &&
      (ordered || (all_sent && choose_staying(set))) &&
      (files_handed_over(ctx_, set, facts) || idle_since_ <= ctx_.now.mono - kLastWritesRetried))
    hand_over_ = carries(set) ? set.transfer->decisions : set.outranks + 1;
}

std::string PrimaryRole::handover_error(const CopySet& set) const {
  return carries(set) && set.transfer->decisions == failed_move_ ? handover_error_ : "";
}

void PrimaryRole::add_orders(const CopySet& set, CopyOrders& orders) const {
  std::set<std::string> services;
  for (const SlotKey& member : set.members) services.insert(member.service);
  std::set<NodeId> peers;
  for (const auto& [node, standby] : standbys_) peers.insert(node);
  if (carries(set)) peers.insert(set.transfer->to);
  std::vector<LinkPart> parts = set.parts();
  for (LinkPart& part : parts)
    part.stays = part.stays || (hand_over_ != 0 && staying_.contains(part.items.front()));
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
         parts});
    if (orders.sends.back().hand_over != 0)
      orders.sends.back().must_follow = must_follow(ctx_, set);
  }
}

void PrimaryRole::describe(const CopySet& set, const StorageItem& item, PublishedCopy& record,
                           bool gave_up) const {
  record.sent_all = ctx_.life.handover && sent_all();
  record.standbys.clear();
  record.flawed.clear();
  const bool own_fate = set.fate_of(item) != nullptr;
  const bool ended =
      (record.sent_all && has_run_) || (gave_up && sent_all() && !is_excused(set, item));
  for (const auto& [node, standby] : standbys_) {
    const auto at = standby.items.find(item);
    const Progress copy = !own_fate                   ? standby.lead
                          : at == standby.items.end() ? Progress{}
                                                      : at->second;
    // The host is expected back, with writes that this standby lacks.
    const bool missed = copy.state != StandbyState::kCopying && copy.lacks_writes() && ended &&
                        !(own_fate && defective(Defect::kLastRoundAssumed));
    const bool flawed = copy.flawed && copy.state != StandbyState::kCopying;
    if (flawed) record.flawed.insert(node);
    record.standbys[node] = missed || flawed ? StandbyState::kStale : copy.state;
  }
  record.edited = std::ranges::any_of(
      replacements_, [&](const auto& one) { return one.second.edited.contains(item); });
  record.stopping = stopping();
  record.unheard = !heard_ && ctx_.now.mono - since_ >= kQuietWait;
}

}  // namespace kith
