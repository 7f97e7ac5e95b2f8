#include "node/copies/copy_controller.h"

#include <algorithm>
#include <utility>

#include "base/defects.h"
#include "base/size_text.h"
#include "failover/copy_sets.h"
#include "failover/kept_data.h"
#include "failover/parent_rests.h"
#include "failover/part_fates.h"
#include "failover/terms.h"
#include "failover/unit_moves.h"
#include "node/copies/copy_report.h"
#include "node/edits/edit_queue.h"
#include "node/engine_state.h"
#include "node/self_record.h"
#include "node/store/replica.h"
#include "node/store/voter_presence.h"
#include "projects/hosts/unit_history.h"

namespace kith {
namespace {

/// After its own restart a standby learns within this that it is current.
constexpr Duration kStaleSettles = std::chrono::seconds(20);
/// How long an heir waits for one more round over a link that still works.
constexpr Duration kLastRound = std::chrono::seconds(3);
/// For the last round after a kill, if Docker does not report that the container has ended.
constexpr Duration kToEnd = std::chrono::seconds(8);
/// A move may be heard of before its service.
constexpr Duration kOrphanStays = std::chrono::minutes(1);
/// When all hosts shut down, a standby hears within this that its primary does too.
constexpr Duration kShutdownSpread = std::chrono::seconds(3);
/// The other hosts fetch a primary's last record from it within this.
constexpr Duration kToSpread = std::chrono::seconds(2);
/// A service that has stopped for a handover runs again within this.
constexpr Duration kToRestart = std::chrono::seconds(20);
/// A longer gap between two passes is a stall, however short the policy's delay.
constexpr Duration kShortestAbsence = std::chrono::seconds(5);
/// An agent that stops waits this long for a standby to catch up, as it must after a restart.
constexpr Duration kToCatchUp = std::chrono::seconds(20);
/// After an ordinary failover, the task starts within this.
constexpr Duration kToStart = std::chrono::seconds(10);

/// Whether another host would take the set over from this one, with or without its last writes.
bool would_be_taken_over(const Context& ctx, const CopySet& set) {
  return set.host == ctx.self() && set.fails_over() &&
         quorum_of(ctx.work.nodes()) != Quorum::kMinority &&
         std::ranges::any_of(set.record.standbys, [&](const auto& standby) {
           const auto& [node, state] = standby;
           return (state == StandbyState::kCurrent || state == StandbyState::kLagging) &&
                  !ctx.work.hidden(node) && !set.obstacles.contains(node);
         });
}

/// A stopping agent still waits for a standby to catch up.
bool is_patient(const Context& ctx) {
  return ctx.now.mono < ctx.life.handover->began + kToCatchUp;
}

/// The agent stops without a handover, and the containers write on until their lease ends. A
/// standby that recovered only later would take over without those writes.
bool outruns_standbys(const Context& ctx, const CopySet& set,
                      const std::optional<PrimaryRole>& role) {
  return ctx.life.ends_by(Leave::kAgentStop) && set.leased() && set.host == ctx.self() &&
         !set.record.standbys.empty() && role && !role->hands_over(set) &&
         !(is_patient(ctx) && would_be_taken_over(ctx, set));
}

/// The standby shuts down and takes the majority with it. The containers write on until their lease
/// ends, and no voter will be up to hear of that. If this host shuts down too, the standby waits.
bool leaves_unobserved(const Context& ctx, const CopySet& set, const NodeId& standby) {
  const NodeInfo* info = ctx.catalog.info(standby);
  const bool waits = ctx.life.ends_by(Leave::kShutdown) && !ctx.work.hidden(standby);
  return info != nullptr && info->shuts_down && !waits &&
         std::ranges::any_of(set.members, [&](const SlotKey& member) {
           const auto service = ctx.catalog.services().find(member.service);
           if (service == ctx.catalog.services().end()) return false;
           const auto list = voters_on_record(ctx.store.docs(), *service->second);
           return list && !keeps_majority(ctx, *list);
         });
}

/// Of the copy that the node has published; 0 if there is none.
uint64_t branch_on(const Context& ctx, const NodeId& node, const StorageItem& item) {
  const auto doc = ctx.catalog.copies().find(node);
  const PublishedCopy* record =
      doc == ctx.catalog.copies().end() ? nullptr : doc->second->find(item);
  return record == nullptr ? 0 : record->copy.lineage.branch();
}

/// A new copier listens only once its Docker answers, so a link that fails until then is no news.
bool has_copier(const Context& ctx, const NodeId& node) {
  const auto at = find_node(ctx.work.view(), node);
  return !ctx.work.hidden(node) && (!at || ctx.work.nodes()[*at].engine.up);
}

/// A link to an incompatible host fails for that cause, which has a fault of its own.
bool link_should_work(const Context& ctx, const NodeId& node) {
  return has_copier(ctx, node) && !is_incompatible(ctx.catalog, node);
}

/// Without its branch and its loss. Nothing unless this host takes a unit over without a handover.
std::optional<FailoverRecord> failover_record(const Context& ctx, const CopySet& set,
                                              WallTime lost) {
  using enum CopySet::Succession;
  const auto service = ctx.catalog.services().find(set.slot().service);
  if (!set.policy.unit || service == ctx.catalog.services().end() || set.owner().none() ||
      set.owner() == ctx.self() || (set.how != kFailover && set.how != kChoice))
    return std::nullopt;
  FailoverRecord out{service->second->id, 0, ctx.catalog.name_of(set.owner()), lost.ms};
  out.outdated = outdated_projects(set, ctx.catalog.info(ctx.self()));
  return out;
}

/// The items of the projects that kith keeps from running, as far as this host answers for them.
std::vector<StorageItem> kept_from_running(const Context& ctx, const CopySet& set,
                                           const PrimaryRole::Tasks& tasks,
                                           std::optional<Instant> promoted_at) {
  std::vector<StorageItem> out = tasks.any ? std::vector<StorageItem>{} : set.elsewhere;
  if (set.primary != ctx.self() || set.record.copy.role != CopyRole::kPrimary) return out;
  const auto service = ctx.catalog.services().find(set.slot().service);
  const bool arrives = promoted_at && ctx.now.mono <= *promoted_at + kToStart;
  const bool all_wait = !tasks.writes && !arrives && !set.transfer && set.heir.none() &&
                        !ctx.life.handover && service != ctx.catalog.services().end() &&
                        service->second->spec.replicas != 0;
  const auto waits = [&](const std::string& project) {
    return awaited_by(set, project) != nullptr;
  };
  for (const PartFate& part : set.fates)
    if (part.state != PartFate::State::kLeft && (all_wait || part.state == PartFate::State::kHeld ||
                                                 std::ranges::any_of(part.users(), waits)))
      out.insert(out.end(), part.items.begin(), part.items.end());
  return out;
}

/// The owner has deleted it on this host, and no other host has a copy of it any more.
bool is_deleted_everywhere(const Context& ctx, const StorageItem& item) {
  const auto deleted_here = [&](const CopySet& set) {
    return set.primary == ctx.self() && set.policy.unit && set.policy.unit->deleted.contains(item);
  };
  return std::ranges::any_of(ctx.work.storage().copy_sets, deleted_here) &&
         std::ranges::none_of(ctx.catalog.copies(), [&](const auto& doc) {
           return doc.first != ctx.self() && doc.second->find(item) != nullptr;
         });
}

/// For a primary whose data is not in its place.
std::string start_choices(const Context& ctx, const CopySet& set) {
  const std::string move = "`kith move --no-copy " + set.subject().name + " ";
  std::string out = ". " + move + ctx.setup.name + "` starts on what is there now";
  std::string others;
  for (const auto& [node, doc] : ctx.catalog.copies()) {
    const auto whole = whole_standbys({.id = node, .copies = doc.get()}, set.items);
    if (whole.empty() || node == ctx.self() || !ctx.catalog.roster().contains(node)) continue;
    const std::string choice = ", and " + move + doc->name + "` on the standby copy";
    if (!ctx.work.hidden(node) && whole == set.items)
      return out + choice + ". The other one is kept";
    others += choice + (whole == set.items ? "" : " of a part of its data") +
              (ctx.work.hidden(node) ? ", once that host is back" : "");
  }
  return out + others;
}

}  // namespace

void CopyController::handle(const CopierFacts& facts) {
  if (facts.up && !facts_.up) orders_.reset();
  for (const KeptCopy& kept : facts.kept)
    if (facts_.up && std::ranges::count(facts_.kept, kept.id, &KeptCopy::id) == 0)
      ctx_.events.note("cluster", "kept", kept.id, kept.item.name,
                       ctx_.setup.name + " has set a copy of " + kept.item.text() + " aside" +
                           (is_definition(kept.item) ? "" : " as " + kept.name()),
                       ctx_.now, {{"node", ctx_.setup.name}, {"data", kept.item.text()}});
  Copies unplaced;
  for (const auto& [name, part] : parts_)
    for (const StorageItem& item : part.installing)
      if (const Copy* copy = own(item)) unplaced.emplace(item, *copy);
  // A routine report comes each second, and has the same copies.
  if (facts.routine && facts_.up)
    facts_.links = facts.links, facts_.files = facts.files, facts_.ignored = facts.ignored;
  else
    facts_ = facts;
  for (const CopyJobEnd& end : facts.done)
    if (const auto job = jobs_.extract(end.id)) job.mapped()(end);
  if (!facts.up)
    for (const auto& [id, done] : std::exchange(jobs_, {})) done({id, "its copier has stopped"});
  // The ledger names a primary before its files are in place, and the keeper would start on that.
  for (const auto& [name, part] : parts_)
    for (const StorageItem& item : part.installing) {
      facts_.copies.erase(item);
      facts_.copies.insert(unplaced.extract(item));
    }
  if (!facts.routine || steady_until_ == Instant::min()) ctx_.pass.request();
}

void CopyController::handle(UnfitProjects unfit) {
  if (std::exchange(unfit_projects_, std::move(unfit)) != unfit_projects_) ctx_.pass.request();
}

void CopyController::handle(const LanFacts& lan) {
  attendance_.set_unplugged(lan.unplugged);
  two_hosts_.check().set_router(lan.router);
}

void CopyController::handle(const ArpAnswers& answers) {
  two_hosts_.check().handle(answers);
  ctx_.pass.request();
}

void CopyController::document_changed(const std::string& key, const ServiceDoc*, Now) {
  if (!still_there_.empty() && key == storage_key(ctx_.self())) still_there_.clear();
}

/// The storage document does not show that an anonymous volume was deleted.
void CopyController::host_event(HostEvent& event, Now) {
  if (still_there_.empty() || !std::holds_alternative<StorageChanged>(event)) return;
  still_there_.clear();
  ctx_.pass.request();
}

// --- What this host has ------------------------------------------------------------------------

PrimaryRole::Tasks CopyController::tasks_of(const CopySet& set) const {
  PrimaryRole::Tasks out{false, !ctx_.engine.up()};
  tasks_.each_task([&](const TaskRecord& task) {
    if (!set.has(task.slot)) return;
    out.any = true;
    out.frozen = out.frozen || task.frozen;
    out.running = out.running || (task.state == TaskState::kRunning && present(task));
    out.writes =
        out.writes || (task.state >= TaskState::kStarting && task.state <= TaskState::kRunning);
  });
  return out;
}

bool CopyController::has_part(const CopySet& set) const {
  const NodeId& self = ctx_.self();
  const auto recorded = [&](const StorageItem& item) {
    return record_.written() != nullptr && record_.written()->find(item) != nullptr;
  };
  for (const auto* move : {&set.transfer, &set.overtaken})
    if (*move && ((*move)->to == self || (*move)->from == self)) return true;
  return set.heir == self || set.record.standbys.contains(self) ||
         std::ranges::any_of(set.items, recorded) || (!set.items.empty() && tasks_of(set).running);
}

const Copy* CopyController::own(const StorageItem& item) const {
  const auto at = facts_.copies.find(item);
  return at == facts_.copies.end() ? nullptr : &at->second;
}

bool CopyController::all_primary(const std::vector<StorageItem>& items) const {
  return std::ranges::all_of(items, [&](const StorageItem& item) {
    return own(item) != nullptr && own(item)->role == CopyRole::kPrimary;
  });
}

std::optional<Duration> CopyController::own_lag(const CopySet& set, Now at) const {
  std::optional<Duration> out;
  for (const StorageItem& item : set.deciding_items())
    out = std::max(out, own_copy_lag(facts_, item, at));
  return out;
}

LocalFacts CopyController::facts_of(const CopySet& set, const Part& part) const {
  const PrimaryRole::Tasks tasks = tasks_of(set);
  LocalFacts out{ctx_.self(),   facts_,   ctx_.engine.up(), quorum_of(ctx_.work.nodes()),
                 tasks.running, tasks.any};
  if (part.serves_since != kNever) out.served = ctx_.now.mono - part.serves_since;
  if (part.term_due_since != kNever) out.term_due = ctx_.now.mono - part.term_due_since;
  if (part.owner_lost) out.owner_down = ctx_.now.mono - part.owner_lost->mono;
  // A lease ends the primary's writes, however long the failure detector then takes.
  const bool suspected = set.leased() && part.failover && !part.failover->is_promoted();
  out.lag = own_lag(set, suspected ? part.failover->began() : part.owner_lost.value_or(ctx_.now));
  const CopyLink* link = part_link(facts_, set, set.primary);
  const auto state = set.record.standbys.find(ctx_.self());
  const StandbyState said =
      state == set.record.standbys.end() ? StandbyState::kStale : state->second;
  const bool behind = said == StandbyState::kLagging;
  out.vouched_for = set.leased() && (link == nullptr || link->current_at == Instant::min()) &&
                    out.quorum == Quorum::kMajority && (behind || said == StandbyState::kCurrent);
  const Duration grace = behind         ? Attendance::kBootTime
                         : set.leased() ? Attendance::kGrace
                                        : std::min(Attendance::kGrace, set.policy.delay);
  out.awaits_owner = attendance_.unplugged() || (part.owner_seen < attendance_.rejoined_at() &&
                                                 ctx_.now.mono < attendance_.rejoined_at() + grace);
  out.awaits_owner = out.awaits_owner || two_hosts_.holds_back(set, out.owner_down);
  out.owner_off = out.lag && out.owner_down && two_hosts_.hurries(set, *out.lag, *out.owner_down);
  out.writes = part.writes;
  out.claimed_for = part.claimed_for;
  if (const auto doc = ctx_.catalog.copies().find(set.primary);
      doc != ctx_.catalog.copies().end() && !ctx_.work.hidden(set.primary) &&
      !ctx_.store.compatibility().refuses(set.primary))
    out.primary = doc->second.get();
  if (set.transfer) {
    out.target = ctx_.catalog.name_of(set.transfer->to);
    if (part.role) out.handover_error = part.role->handover_error(set);
    out.target_removed = !ctx_.catalog.roster().contains(set.transfer->to);
    if (const Unfit* doubt = start_doubt(ctx_.catalog.info(set.transfer->to)))
      out.target_doubt = doubt->cause;
    if (const auto doc = ctx_.catalog.copies().find(set.transfer->to);
        out.target_doubt.empty() && doc != ctx_.catalog.copies().end()) {
      const KeptCopy* kept = kept_before_move(*doc->second, set.items);
      out.target_doubt = kept != nullptr && kept->needs_room != 0 && !set.transfer->for_link
                             ? why_move_waits(*doc->second, set.items)
                             : unfit_part(set, doc->second.get(), set.transfer->leaves);
    }
  }
  return out;
}

// --- Each pass ---------------------------------------------------------------------------------

void CopyController::reconcile(Now now) {
  steady_until_ = Instant::min();
  const std::vector<CopySet>& sets = ctx_.work.storage().copy_sets;
  if (sets.empty() && record_.written() == nullptr && !orders_ &&
      ctx_.catalog.transfers().empty() && facts_.kept.empty())
    return;
  const bool engine_lost = !ctx_.engine.up() && now.mono >= ctx_.engine.grace_until();
  if (!ctx_.setup.has_engine || !ctx_.life.synced || !ctx_.life.booted ||
      (!tasks_.listed() && !engine_lost) || ctx_.life.leaving)
    return;
  std::vector<const CopySet*> mine;
  for (const CopySet& set : sets)
    if (has_part(set)) mine.push_back(&set);
  std::erase_if(parts_, [&](const auto& part) {
    return std::ranges::count(mine, part.first, &CopySet::name) == 0;
  });

  two_hosts_.reconcile(mine);
  attendance_.set_isolated(two_hosts_.isolated());
  mine.empty() ? attendance_.pause() : attendance_.update(ctx_.work.nodes(), now.mono);

  CopyOrders orders;
  orders.rests = rest_orders(mine, ctx_.self());
  for (const CopySet* set : mine) mark(*set);
  CopiesDoc doc = record_.draft(facts_);
  doc.unfit = unfit_projects_;
  for (const CopySet* set : mine) {
    Part& part = parts_[set->name()];
    watch_others(*set, part);
    time_failover(*set, part);
    follow(*set, part, orders);
    add_to_record(*set, part, doc);
  }
  alone_.update(doc);
  for (const auto& controller : ctx_.controllers) controller->describe_copies(doc);
  record_.want(std::move(doc));
  if (orders_ ? *orders_ != orders : !mine.empty())
    ctx_.out.copier.emplace_back(*(orders_ = std::move(orders)));
  for (const CopySet* set : mine) watch_fitness(*set, parts_[set->name()]);
  // The plan is made from the published record, so a job waits until that is up to date.
  if (record_.settled()) {
    for (const CopySet* set : mine) act(*set, parts_[set->name()]);
    if (!engine_lost) forget_deleted();
  }
  remove_old_transfers();
  std::set<std::string> ids;
  if (!checks_.empty()) tasks_.each_task([&](const TaskRecord& task) { ids.insert(task.id); });
  std::erase_if(checks_, [&](const auto& check) { return !ids.contains(check.first); });
  tick_at_ = mine.empty() && orphaned_.empty() && !alone_.active() ? kNever : now.mono + kTick;
  if (facts_.up && ctx_.engine.up() && record_.settled() && !ctx_.life.handover &&
      !alone_.active() && std::ranges::all_of(ctx_.work.nodes(), is_reachable) &&
      std::ranges::all_of(mine,
                          [&](const CopySet* set) { return steady(*set, parts_[set->name()]); })) {
    steady_until_ = now.mono + Fitness::kProbeEvery;
    for (const auto& [name, part] : parts_)
      steady_until_ = std::min(steady_until_, part.fitness.next_probe(now.mono));
  }
}

/// Nothing about the set waits for a time, or for a standby to catch up.
bool CopyController::steady(const CopySet& set, const Part& part) const {
  const auto current = [](const auto& standby) { return standby.second == StandbyState::kCurrent; };
  return set.phase == CopySet::Phase::kServing && set.rival.none() && !set.record.absent &&
         std::ranges::all_of(set.record.standbys, current) && !part.failover &&
         !part.fitness.unfit() && part.stale_since == kNever && ctx_.now.mono >= part.retry_at &&
         trouble(set, part).empty() && part.checks.all_well() && !part.room.waits() &&
         (!part.role || (part.role->may_start() && !part.role->falls_behind(set) &&
                         (tasks_of(set).running || part.role->sent_all())));
}

void CopyController::advance(Now now) {
  if (now.mono >= tick_at_) {
    tick_at_ = now.mono + kTick;
    if (now.mono < steady_until_ && !parts_.empty() && !ctx_.pass.requested())
      attendance_.update(ctx_.work.nodes(), now.mono);
    else
      ctx_.pass.request();
  }
  record_.advance(now);
  promotions_.advance();
  if (std::vector<Unfit> current = unfit(); current != unfit_) {
    unfit_ = std::move(current);
    ctx_.self_record.publish(now);
  }
}

void CopyController::describe(NodeInfo& info) {
  info.unfit = unfit_;
}

std::vector<Unfit> CopyController::unfit() const {
  std::vector<Unfit> out;
  for (const auto& [name, part] : parts_)
    if (part.fitness.unfit() && out.size() + 1 < kMaxUnfit) out.push_back(*part.fitness.unfit());
  return out;
}

void CopyController::watch_fitness(const CopySet& set, Part& part) {
  if (set.items.empty()) return;
  const auto holds_writes = [&](const CopyLink& link) {
    return link.held && std::ranges::find_first_of(link.items, set.items) != link.items.end();
  };
  part.fitness.set_held(tasks_of(set).writes && std::ranges::any_of(facts_.links, holds_writes),
                        ctx_.now.mono);
  if (facts_.up && part.fitness.probe_due(ctx_.now.mono)) {
    int64_t copied = 0;
    for (const auto& [node, state] : set.record.standbys)
      if (const CopyLink* link = link_to(facts_, set, node); link != nullptr && link->sends)
        copied += link->sent_bytes;
    part.fitness.probe_sent(ctx_.now.mono, copied);
    if (const auto held = part.checks.held(); !held.empty() && part.role && !part.busy)
      send(job_for(set, {.kind = CopyJob::Kind::kResume, .items = held}),
           [this, held, name = set.name()](const CopyJobEnd& end) {
             parts_[name].checks.resumed(held, end);
           });
    // Until its claim, the copier knows such an item as a standby copy from an earlier time.
    std::vector<StorageItem> items = set.items;
    if (part.role)
      std::erase_if(items, [&](const auto& item) { return set.pending.contains(item); });
    send(job_for(set, {.kind = CopyJob::Kind::kProbe, .items = std::move(items)}),
         [this, name = set.name()](const CopyJobEnd& end) {
           if (parts_[name].checks.probed(end)) ctx_.pass.request();
           parts_[name].fitness.probe_ended(facts_.up ? &end : nullptr, ctx_.now.mono);
         });
  }
  Fitness::Facts facts{ctx_.self(), facts_.up ? "" : facts_.fault, tasks_of(set).writes,
                       has_stopped(set, part)};
  const NodeInfo* info = ctx_.catalog.info(ctx_.self());
  facts.cannot_store = info != nullptr && !info->store_fault.empty();
  const auto heir = ctx_.catalog.copies().find(set.heir);
  facts.heir_at_work = set.relieved && heir != ctx_.catalog.copies().end() &&
                       !heir->second->troubles.contains(set.name());
  // A standby is still worth a try.
  if (const Unfit* doubt = start_doubt(info); doubt != nullptr && set.owner() == ctx_.self())
    facts.cannot_start = doubt->cause;
  if (!ctx_.engine.up()) facts.cannot_start = "its Docker does not answer";
  // A unit's containers find each other through Docker's own DNS server.
  if (!ctx_.engine.up() && set.policy.unit) facts.runs = false;
  facts.lost = lost_part(set, ctx_.self());
  if (facts.stopped && part.role) facts.complete = part.role->complete(set);
  part.fitness.update(set, facts, ctx_.now.mono);
}

/// A standby may take over from this host, which is up.
bool CopyController::has_stopped(const CopySet& set, Part& part) const {
  const Instant killed_since = std::exchange(part.killed_since, kNever);
  const auto wants_tasks = [&](const SlotKey& member) {
    const ServiceSpec& spec = ctx_.catalog.services().at(member.service)->spec;
    return spec.replicas != 0 || is_global(spec);
  };
  // The owner of a stopped project may be at work on its data, its disk or Docker.
  if (!set.relieved || (!set.transfer && std::ranges::none_of(set.members, wants_tasks)))
    return false;
  const std::vector<LeaseWish> leases = tasks_.lease_wishes();
  bool ended = true;
  bool killed = true;
  tasks_.each_task([&](const TaskRecord& task) {
    if (!set.has(task.slot) || task.state > TaskState::kRunning) return;
    const auto lease = std::ranges::find(leases, task.slot, &LeaseWish::slot);
    ended = false;
    killed = killed && lease != leases.end() && lease->until == Instant::min();
  });
  // A killed process that waits for a hung disk does not end, but it runs no more either.
  if (!ended && killed) part.killed_since = std::min(killed_since, ctx_.now.mono);
  if (!ended && (!(part.fitness.disk_failed() || !lost_part(set, ctx_.self()).empty()) ||
                 part.killed_since > ctx_.now.mono - kToEnd))
    return false;
  if (!ended && part.fitness.disk_failed()) return true;
  return !part.role || (part.role->sent_all() && (part.fitness.disk_failed() || set.transfer ||
                                                  !part.role->takeover_loses_writes(set)));
}

void CopyController::watch_others(const CopySet& set, Part& part) {
  const Instant now = ctx_.now.mono;
  const bool hidden = !set.owner().none() && ctx_.work.hidden(set.owner());
  if (!hidden) part.owner_seen = now;
  if (!hidden && !set.reached(set.owner(), Unfit::Stage::kFenced))
    part.owner_lost.reset();
  else if (!part.owner_lost)
    part.owner_lost = ctx_.now;

  const PrimaryRole::Tasks tasks = tasks_of(set);
  part.serves_since = tasks.running && !tasks.frozen ? std::min(part.serves_since, now) : kNever;
  const bool term_due = part.serves_since != kNever &&
                        term_in(set.outranks) > term_in(set.record.copy.rank.decisions);
  part.term_due_since = term_due ? std::min(part.term_due_since, now) : kNever;
  if (set.heir != ctx_.self()) part.leased_since = kNever;
  const bool sent_all = (ctx_.life.handover && part.role && part.role->sent_all()) ||
                        outruns_standbys(ctx_, set, part.role);
  part.sent_all_since = sent_all ? std::min(part.sent_all_since, now) : kNever;
  part.rival_since = set.rival.none() ? kNever : std::min(part.rival_since, now);
  if (set.rival.none()) part.writes = OwnWrites::kUnchecked;

  const auto follows = [&](const auto& standby) {
    const CopyLink* link = part_link(facts_, set, standby.first);
    return link != nullptr && link->current_at > part.absent_at;
  };
  if (set.fails_over() && !set.leased() &&
      (two_hosts_.isolated() ||
       attendance_.away() >= std::max(two_hosts_.least_delay(set) / 2, kShortestAbsence))) {
    part.absent = true;
    part.absent_at = now;
  } else if (set.primary == ctx_.self() && std::ranges::any_of(set.record.standbys, follows)) {
    part.absent = false;
  }
}

void CopyController::time_failover(const CopySet& set, Part& part) {
  if (part.failover && part.failover->is_promoted()) {
    if (part.failover->finish(ctx_, set, tasks_)) part.failover.reset();
    return;
  }
  const Member* owner = ctx_.members.find(set.owner());
  const bool suspect = owner != nullptr && owner->state == MemberState::kSuspect;
  if (set.owner() != ctx_.self() && (suspect || part.owner_lost)) {
    if (!part.failover) part.failover.emplace(ctx_.catalog.name_of(set.owner()), ctx_.now);
  } else if (!part.busy) {
    part.failover.reset();
  }
}

/// A standby is marked before it is promoted, so that a crash in between loses nothing.
void CopyController::mark(const CopySet& set) {
  for (const StorageItem& item : set.items) {
    const Copy* copy = own(item);
    if (copy == nullptr) continue;
    const bool outranked =
        set.record.standbys.contains(ctx_.self()) && copy->rank.below(set.record.copy.rank);
    // It handed the copy over under its old identity, and nobody has heard of that.
    const bool handed_over = set.how == CopySet::Succession::kReinstall &&
                             set.heir == ctx_.self() && copy->role == CopyRole::kClosed &&
                             copy->lineage.branch() == branch_on(ctx_, set.primary, item);
    if (copy->role == CopyRole::kStandby || set.primary == ctx_.self() || outranked || handed_over)
      record_.mark(item, set.since);
  }
}

void CopyController::follow(const CopySet& set, Part& part, CopyOrders& orders) {
  const NodeId& self = ctx_.self();
  if (set.has_fates() && !defective(Defect::kLeftVolumesPrunable))
    std::ranges::copy(kept_from_running(ctx_, set, tasks_of(set), part.promoted_at),
                      std::back_inserter(orders.left));
  if (set.primary == self && set.record.copy.role == CopyRole::kPrimary) {
    if (!part.role)
      part.role.emplace(ctx_, set, part.promoted_at.has_value(), std::exchange(part.source, {}));
    PrimaryRole::Tasks tasks = tasks_of(set);
    // Docker on a failed disk may never report their end, and the last round is due all the same.
    tasks.writes = tasks.writes && part.killed_since > ctx_.now.mono - kTick;
    part.role->update(set, facts_, tasks);
    // A link without an order ends, and the next one reads both copies in full.
    const bool claimed = !moves_from(set, self) || set.all_items() == set.items ||
                         part.claimed_for == set.transfer->decisions;
    if (set.heir.none() && claimed && all_primary(set.deciding_items()))
      part.role->add_orders(set, orders);
    return;
  }
  part.role.reset();
  if (set.primary.none() || set.primary == self || set.record.copy.role != CopyRole::kPrimary)
    return;
  const auto unretired = [&](const StorageItem& item) { return all_primary({item}); };
  if (std::ranges::any_of(set.lead(), unretired) &&
      (set.record.standbys.contains(self) || set.contender == self))
    return;
  const auto receive = [&](const std::vector<StorageItem>& items, Duration note_every) {
    orders.receives.push_back({items, set.primary, note_every, ctx_.catalog.name_of(set.primary),
                               !set.policy.project.empty(), ctx_.setup.name, set.parts(),
                               at_own_path(set, ctx_.self(), ctx_.setup.name)});
  };
  if (set.transfer && set.transfer->to == self && set.phase != CopySet::Phase::kFencing) {
    if (set.transfer->mode == TransferDoc::Mode::kCarry) receive(set.transfer->items, {});
  } else if (set.record.standbys.contains(self)) {
    // Without a lease, only that time shows after a boot that it was current.
    const bool notes = set.fails_over() && !set.leased();
    receive(set.items, notes ? set.policy.max_lag / 4 : Duration{});
    orders.receives.back().expendable = part.room.update(room_facts(set), ctx_.now.mono);
  }
}

RoomPermits::Facts CopyController::room_facts(const CopySet& set) const {
  const auto primary = ctx_.catalog.copies().find(set.primary);
  if (std::ranges::none_of(facts_.links, &CopyLink::wants_room) ||
      primary == ctx_.catalog.copies().end() || ctx_.work.hidden(set.primary) ||
      set.unfit.contains(set.primary))
    return {};
  RoomPermits::Facts out{record_.written(), primary->second.get(), {}, time_to_alert(ctx_.catalog)};
  for (const StorageItem& item : set.items)
    if (own_copy_lag(facts_, item, ctx_.now) > set.policy.max_lag) out.too_old.push_back(item);
  return out;
}

void CopyController::add_to_record(const CopySet& set, Part& part, CopiesDoc& doc) const {
  const bool stale = facts_.up && facts_of(set, part).too_old(set);
  part.stale_since = stale ? std::min(part.stale_since, ctx_.now.mono) : kNever;
  part.checks.describe(set, facts_, doc, [&](const NodeId& node) {
    return link_should_work(ctx_, node) ? ctx_.catalog.name_of(node) : "";
  });
  const auto primary = ctx_.catalog.copies().find(set.primary);
  const bool heard = primary != ctx_.catalog.copies().end() && has_copier(ctx_, set.primary);
  if (set.record.standbys.contains(ctx_.self()) ||
      (moves_from(set, set.primary) && set.transfer->to == ctx_.self()))
    for (const PartFate& fate : set.fates)
      for (const auto& controller : ctx_.controllers)
        if (const std::string why = controller->blocks_copy(set, &fate); !why.empty())
          describe_blocked(set, fate, why, heard ? primary->second.get() : nullptr, doc);
  for (const StorageItem& item : set.all_items()) {
    const auto at = doc.copies.find(item);
    if (at == doc.copies.end()) continue;
    PublishedCopy& record = at->second;
    if (record.copy.role == CopyRole::kPrimary) {
      if (part.role) part.role->describe(set, item, record, part.fitness.owes_last_round());
      const bool outruns = outruns_standbys(ctx_, set, part.role);
      for (auto& [node, state] : record.standbys)
        if (state != StandbyState::kCopying && (outruns || leaves_unobserved(ctx_, set, node)) &&
            tasks_of(set).writes)
          state = StandbyState::kStale;
      record.absent = part.absent.value_or(record.absent);
      record.writes = part.writes;
    }
    if (record.copy.role != CopyRole::kStandby || !facts_.up) continue;
    // It repeats the primary's word, so that no project is called protected before it knows that.
    if (const auto theirs = ctx_.catalog.copies().find(set.primary);
        set.has_fates() && theirs != ctx_.catalog.copies().end())
      if (const PublishedCopy* source = theirs->second->find(item);
          source != nullptr && source->standbys.contains(ctx_.self()) &&
          (source->standbys.at(ctx_.self()) == StandbyState::kCurrent ||
           source->standbys.at(ctx_.self()) == StandbyState::kLagging))
        record.standbys[ctx_.self()] = StandbyState::kCurrent;
    record.stale = stale && (part.owner_lost || ctx_.now.mono - part.stale_since >= kStaleSettles);
    if (part.owner_lost)
      record.copy.lineage.sequence = own(item)->lineage.sequence;  // the newest is promoted
  }
  if (std::string text = trouble(set, part); !text.empty())
    doc.troubles[set.name()] = std::move(text);
}

std::string CopyController::trouble(const CopySet& set, const Part& part) const {
  if (!facts_.up || !facts_.fault.empty())
    return facts_.fault.empty() ? "its copier does not answer" : facts_.fault;
  if (!part.error.empty()) return part.error;
  if (part.fitness.silent(ctx_.now.mono)) return Fitness::kSilence;
  for (const CopyLink& link : facts_.links)
    if (link.sends && !link.error.empty() && part_link(facts_, set, link.peer) == &link &&
        link_should_work(ctx_, link.peer))
      return "copying to " + ctx_.catalog.name_of(link.peer) + ": " + link.error;
  for (const CopyLink& link : facts_.links)
    if (!link.flaw.empty() && part_link(facts_, set, link.peer) == &link)
      return "copying to " + ctx_.catalog.name_of(link.peer) + ": " + link.flaw;
  if (const auto own = set.record.standbys.find(ctx_.self());
      own != set.record.standbys.end() && own->second == StandbyState::kCopying)
    for (const auto& controller : ctx_.controllers)
      if (std::string why = controller->blocks_copy(set, nullptr); !why.empty()) return why;
  return {};
}

// --- Jobs --------------------------------------------------------------------------------------

void CopyController::send(CopyJob job, JobDone done) {
  job.id = ++last_job_;
  job.host = ctx_.setup.name;
  jobs_[job.id] = std::move(done);
  ctx_.out.copier.emplace_back(std::move(job));
}

CopyJob CopyController::job_for(const CopySet& set, CopyJob job) const {
  job.at_own_path = at_own_path(set, ctx_.self(), ctx_.setup.name);
  return in_parts(std::move(job), set);
}

void CopyController::run(const CopySet& set, Part& part, CopyJob job,
                         std::function<void(Part&)> then) {
  // These jobs are a user's wish. The others are repeated for as long as the plan asks for them.
  const bool of_move = set.transfer && (moves_from(set, ctx_.self()) ||
                                        (set.heir == ctx_.self() && set.transfer->to == set.heir));
  part.busy = true;
  // A part that is not promoted stays with its primary. Any other job is repeated for it.
  const bool repeats = set.heir != ctx_.self();
  if (repeats && (job.kind == CopyJob::Kind::kTake || job.kind == CopyJob::Kind::kPromote))
    part.installing = job.items;
  send(job_for(set, std::move(job)),
       [this, repeats, name = set.name(), move = of_move ? set.transfer : std::nullopt,
        then = std::move(then)](const CopyJobEnd& end) {
         Part& ended = parts_[name];
         ended.busy = false;
         ended.installing.clear();
         ended.error = end.error;
         if (repeats) ended.checks.job_failed(end.failed);
         const bool whole = end.error.empty() && (end.failed.empty() || !repeats);
         ended.retry_at = ctx_.now.mono + (whole ? Duration{} : kRetry);
         if (end.error.empty() && then) then(ended);
         if (end.lasting && move)
           (void)ctx_.edits.submit(
               EndTransfer{move->slot, move->decisions, ctx_.setup.name + ": " + end.error});
       });
}

void CopyController::submit(const CopySet& set, Part& part, Edit edit) {
  part.retry_at = ctx_.now.mono + kRetry;
  (void)ctx_.edits.submit(std::move(edit), [this, name = set.name()](bool made) {
    if (made) parts_[name].retry_at = ctx_.now.mono + std::chrono::milliseconds(100);
  });
}

void CopyController::act(const CopySet& set, Part& part) {
  if (part.busy || ctx_.now.mono < part.retry_at) return;
  Step step = next_step(set, facts_of(set, part));
  switch (step.kind) {
    case Step::Kind::kEndMove:
      return submit(set, part, EndTransfer{step.move.slot, step.move.decisions, step.move.refused});
    case Step::Kind::kRecordMove:
      return submit(set, part, MoveHome{set.transfer->slot, ctx_.self()});
    case Step::Kind::kPromote:
      return promote(set, part, std::move(step.job));
    case Step::Kind::kCompare:
      return compare(set, part, std::move(step.job));
    case Step::Kind::kRunJob:
      return run(set, part, std::move(step.job));
    case Step::Kind::kClaim:
      claim(set, part, std::move(step.job));
      break;
    case Step::Kind::kWait:
      break;
  }
  if (!facts_.up || !ctx_.engine.up() || part.busy || set.heir == ctx_.self()) return;
  part.error.clear();
  part.checks.job_failed({});
}

void CopyController::promote(const CopySet& set, Part& part, CopyJob job) {
  const NodeId source = set.how == CopySet::Succession::kHandover ? set.primary : NodeId{};
  const Now lost = part.failover ? part.failover->began() : part.owner_lost.value_or(ctx_.now);
  std::optional<Duration> oldest = own_lag(set, lost);
  for (const StorageItem& item : set.has_fates() ? job.items : std::vector<StorageItem>{})
    oldest = std::max(oldest, own_copy_lag(facts_, item, lost));
  const std::optional<FailoverRecord> history = failover_record(ctx_, set, lost.wall);
  const Promotions judged = promotions_.judge(set, job, facts_, {lost.mono, part.leased_since});
  if (set.how != CopySet::Succession::kFailover) part.failover.reset();
  const bool reported = part.failover.has_value();
  const auto at_risk = reported ? oldest : std::nullopt;
  if (reported)
    part.failover->promoting(part.owner_lost.value_or(ctx_.now).mono, at_risk.value_or(Duration{}),
                             ctx_.now.mono);
  std::map<std::string, std::string> about;
  if (set.how == CopySet::Succession::kFailover)
    about = {{"from", ctx_.catalog.name_of(set.owner())},
             {"node", ctx_.setup.name},
             {"generation", std::to_string(job.rank.generation)}};
  if (at_risk > Duration{}) about["at_risk"] = span_text(*at_risk);
  const WriteLoss loss = worst_loss(judged);
  if (!judged.empty()) about.merge(loss_attributes(loss));
  const std::string text =
      ctx_.setup.name + " has the primary copy of " + set.subject().text() + " now" +
      (source.none() && !reported && !judged.empty() ? "; " + loss.clause() : "");
  run(set, part, std::move(job),
      [this, text, about, source, reported, name = set.name(), items = set.items, since = set.since,
       history, judged, loss, unit = set.policy.unit, lead = set.lead()](Part& done) {
        done.promoted_at = ctx_.now.mono;
        if (reported && done.failover) done.failover->promoted(ctx_.now.mono, loss);
        promotions_.promoted(judged, facts_);
        done.source = source;
        done.absent = false;
        (void)done.checks.probed({});  // those were of its standby copies
        done.role.reset();
        for (const StorageItem& item : items) record_.mark(item, since);
        ctx_.events.note("cluster", "promoted", {}, name, text, ctx_.now, about);
        if (!history || lead.empty() || own(lead.front()) == nullptr) return;
        FailoverRecord record = *history;
        record.branch = own(lead.front())->lineage.branch();
        record.lost_ms = loss.bound();
        record.lossless = loss.is_none();
        record.no_commit = loss.no_commit;
        (void)ctx_.edits.submit(
            WriteAction{{FailoverRecord::name(unit->name), ctx_.self(), to_json(record)}},
            [](bool) {});
      });
}

void CopyController::claim(const CopySet& set, Part& part, CopyJob job) {
  const uint64_t decisions = moves_from(set, ctx_.self()) ? set.transfer->decisions : 0;
  if (job.items.empty()) {
    if (std::exchange(part.claimed_for, decisions) != decisions) ctx_.pass.request();
    return;
  }
  const Promotions judged = promotions_.judge_parts(set, job, facts_);
  run(set, part, std::move(job),
      [this, decisions, judged, items = set.items, since = set.since](Part& done) {
        promotions_.promoted(judged, facts_);
        done.claimed_for = decisions;
        for (const StorageItem& item : items) record_.mark(item, since);
      });
}

void CopyController::compare(const CopySet& set, Part& part, CopyJob job) {
  part.busy = true;
  send(std::move(job), [this, name = set.name()](const CopyJobEnd& end) {
    Part& ended = parts_[name];
    ended.busy = false;
    if (!facts_.up) return;
    ended.writes = !end.error.empty() ? OwnWrites::kUnreadable
                   : end.differs      ? OwnWrites::kSome
                                      : OwnWrites::kNone;
    if (ended.writes == OwnWrites::kNone) ended.retry_at = ctx_.now.mono + kRetry;
  });
}

void CopyController::forget_deleted() {
  const auto storage = ctx_.catalog.storage().find(ctx_.self());
  if (record_.written() == nullptr || storage == ctx_.catalog.storage().end()) return;
  CopyJob job{.kind = CopyJob::Kind::kForget, .items = {}};
  for (const auto& [item, record] : record_.written()->copies) {
    const StorageDoc::Kept* kept = storage->second->find(item);
    const auto leads = [&, &name = item](const CopySet& set) {
      // Without this host's claim, a part that is left here could start on no host.
      return std::ranges::binary_search(set.elsewhere, name) ||
             (std::ranges::binary_search(set.all_items(), name) &&
              (set.primary == ctx_.self() || set.contender == ctx_.self() ||
               set.heir == ctx_.self()));
    };
    if (record.copy.role != CopyRole::kStandby &&
        (item.kind == StorageItem::Kind::kVolume
             ? kept == nullptr || kept->presence == Presence::kMissing
             : is_deleted_everywhere(ctx_, item)) &&
        std::ranges::none_of(ctx_.work.storage().copy_sets, leads) && !still_there_.contains(item))
      job.items.push_back(item);
  }
  if (job.items.empty()) return;
  if (!orders_) ctx_.out.copier.emplace_back(orders_.emplace());
  if (!facts_.up) return;
  still_there_.insert(job.items.begin(), job.items.end());
  send(std::move(job), [](const CopyJobEnd&) {});
}

void CopyController::remove_old_transfers() {
  std::map<std::string, Instant> orphaned;
  for (const auto& [key, transfer] : ctx_.catalog.transfers()) {
    const auto service = ctx_.catalog.services().find(transfer->slot.service);
    const bool gone = service == ctx_.catalog.services().end()
                          ? !ctx_.catalog.unreadable().contains(service_key(transfer->slot.service))
                          : service->second->id != transfer->service_id;
    if (!gone || (ctx_.work.hidden(transfer->to) ? transfer->from : transfer->to) != ctx_.self())
      continue;
    Instant& since = orphaned[key] = orphaned_.contains(key) ? orphaned_.at(key) : ctx_.now.mono;
    if (ctx_.now.mono - since < kOrphanStays) continue;
    since = ctx_.now.mono;
    (void)ctx_.edits.submit(EndTransfer{transfer->slot, transfer->decisions});
  }
  orphaned_ = std::move(orphaned);
}

// --- Tasks -------------------------------------------------------------------------------------

/// After a restart, the stored record can still announce a handover that ended with the last agent.
void CopyController::amend(Situation& situation) const {
  if (ctx_.life.handover) return;
  for (const CopySet& set : ctx_.work.storage().copy_sets) {
    for (const auto& [node, unfit] : set.unfit)
      for (auto& [slot, facts] : situation.slots)
        if (set.has(slot)) facts.unfit.push_back(node);
    if (set.phase != CopySet::Phase::kHandingOver || set.primary != ctx_.self()) continue;
    const auto part = parts_.find(set.name());
    if (part != parts_.end() && part->second.role && part->second.role->stopping()) continue;
    for (auto& [slot, facts] : situation.slots)
      if (set.has(slot)) facts.evicted = false;
  }
}

/// A leased failover promotes only for a task that has the lease. That task is held meanwhile.
Result<Reason> CopyController::promote_for(const StartTask& start, const CopySet& set, Part& part) {
  using enum ReasonCode;
  const auto hold = [&](ReasonCode code) { return Reason{code, start.slot, ctx_.setup.name}; };
  if (start.run_until == kNever) return hold(kAwaitingLease);
  if (part.busy || !record_.settled()) return hold(kSwitching);
  const bool planned = !ctx_.pass.requested();
  if (planned && ctx_.now.mono < part.retry_at && !part.error.empty())
    return fail("its standby copy cannot be promoted: " + part.error);
  // Voters can answer again before membership has noticed that this host is back.
  part.leased_since = std::min(part.leased_since, ctx_.now.mono);
  const LocalFacts facts = facts_of(set, part);
  if (facts.quorum == Quorum::kMinority && ctx_.now.mono - part.leased_since < Attendance::kGrace)
    return hold(kAwaitingHosts);
  Step step = step_with_lease(set, facts);
  if (step.kind != Step::Kind::kPromote)
    return facts.too_old(set)
               ? hold(kCopyTooOld)
               : Reason{kAwaitingPrimary, start.slot, ctx_.catalog.name_of(set.owner())};
  // The primary's copier has outlived its agent. The lease shows that its containers have frozen.
  const auto awaits_round = [&](const StorageItem& item) {
    const CopyLink* link = part_link(facts_, set, set.primary, &item);
    return link != nullptr && link->current_at > part.failover->began().mono &&
           link->current_at < part.leased_since;
  };
  if (!set.relieved && part.failover && ctx_.now.mono - part.leased_since < kLastRound &&
      std::ranges::any_of(set.inherits, awaits_round))
    return hold(kSwitching);
  if (planned) promote(set, part, std::move(step.job));
  return hold(kSwitching);
}

Result<Reason> CopyController::hold_start(StartTask& start) {
  using enum ReasonCode;
  const auto hold = [&](ReasonCode code) { return Reason{code, start.slot, ctx_.setup.name}; };
  const CopySet* set = ctx_.work.storage().copy_set_of(start.slot);
  if (set == nullptr || set->primary.none()) return Reason{};
  const auto at = parts_.find(set->name());
  if (at == parts_.end()) return hold(kCheckingCopy);
  Part& part = at->second;
  if (!facts_.up) {
    if (!facts_.fault.empty()) start.fault = "its data cannot be checked: " + facts_.fault;
    return hold(kCopierSilent);
  }
  if (set->heir == ctx_.self() && set->phase == CopySet::Phase::kAwaitingLease)
    return promote_for(start, *set, part);
  if (!set->heir.none()) return Reason{kSwitching, start.slot, ctx_.catalog.name_of(set->heir)};
  if (set->arrived) return hold(kRecordingHome);
  if (part.role && !part.role->may_start()) return hold(kAwaitingHosts);
  if (!part.fitness.may_start(ctx_.now.mono)) return hold(kRecentlyFenced);
  // A start may write, which would decide against the rival.
  if (!set->rival.none() && (!set->comparer.none() || set->contender == set->rival) &&
      ctx_.now.mono - part.rival_since < Attendance::kGrace)
    return Reason{kComparingWrites, start.slot, ctx_.catalog.name_of(set->rival)};
  if (!part.role || part.busy || ctx_.pass.requested()) return hold(kCheckingCopy);
  const auto [check, fresh] = checks_.try_emplace(start.task_id);
  if (fresh) {
    CopyJob job{.kind = CopyJob::Kind::kResume, .items = set->all_items()};
    std::erase_if(job.items, [&](const StorageItem& item) {
      return own(item) == nullptr || own(item)->role == CopyRole::kStandby ||
             set->pending.contains(item);
    });
    send(job_for(*set, job), [this, task = start.task_id, name = set->name(),
                              items = job.items](const CopyJobEnd& end) {
      checks_[task] = end.error;
      parts_[name].checks.resumed(items, end);
    });
  }
  // The keeper learns from the record which projects must not start.
  if (!check->second || (!part.checks.held().empty() && !record_.settled()))
    return hold(kCheckingCopy);
  start.takes_over = part.promoted_at > ctx_.now.mono - kToRestart;
  if (check->second->empty()) return Reason{};
  return fail(*check->second + start_choices(ctx_, *set));
}

bool CopyController::hands_over() const {
  // The plan of an agent that has just started may lack the other hosts.
  const bool new_agent =
      !ctx_.life.booted || ctx_.now.mono < ctx_.life.started + Lifecycle::kLonely;
  if (new_agent && record_.written() != nullptr) return true;
  return std::ranges::any_of(ctx_.work.storage().copy_sets, [&](const CopySet& set) {
    const auto part = parts_.find(set.name());
    const bool starting = part == parts_.end() || !part->second.role;
    if (is_patient(ctx_) && (starting || ctx_.life.ends_by(Leave::kAgentStop)) &&
        would_be_taken_over(ctx_, set))
      return true;
    return part != parts_.end() && !set.host.none() && !ctx_.work.hidden(set.host) &&
           holds_leave(set, part->second);
  });
}

bool CopyController::holds_leave(const CopySet& set, const Part& part) const {
  const NodeId& self = ctx_.self();
  const Instant began = ctx_.life.handover->began;
  const bool agent_only = ctx_.life.ends_by(Leave::kAgentStop);
  if (set.host == self) {
    if (part.role && part.role->hands_over(set)) return true;
    const Duration spread = record_.settled() ? kToSpread : 3 * kToSpread;
    if (outruns_standbys(ctx_, set, part.role) && part.sent_all_since > ctx_.now.mono - spread)
      return true;
    // The other agent may have stopped too, in the middle of a handover.
    if (agent_only)
      return set.fails_over() && !tasks_of(set).running && ctx_.now.mono < began + kToRestart;
    return part.role && !set.items.empty() && part.sent_all_since > ctx_.now.mono - spread;
  }
  if (set.primary == self) return true;
  if (agent_only && set.phase == CopySet::Phase::kHandingOver) return true;
  if (ctx_.life.ends_by(Leave::kShutdown) && set.record.standbys.contains(self)) {
    const NodeInfo* primary = ctx_.catalog.info(set.primary);
    if (primary != nullptr && primary->hands_over ? !set.record.sent_all
                                                  : ctx_.now.mono < began + kShutdownSpread)
      return true;
  }
  return !agent_only && std::ranges::any_of(set.members, [&](const SlotKey& member) {
    const auto service = ctx_.catalog.services().find(member.service);
    return service != ctx_.catalog.services().end() &&
           service->second->homes.contains(member.index) &&
           service->second->homes.at(member.index) == self;
  });
}

void CopyController::report(StatusReport& report) const {
  report_copies(ctx_, facts_, report);
  two_hosts_.report(report);
  if (attendance_.unplugged() && !two_hosts_.isolated() && !parts_.empty())
    report.warn_here(
        "no_link", {},
        "this host has no network link, so none of its standby copies takes over. Check its cable");
}

}  // namespace kith
