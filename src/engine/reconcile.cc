#include "engine/reconcile.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/defects.h"
#include "lease/lease.h"
#include "state/job.h"
#include "state/subject.h"
#include "state/swarm_import.h"

namespace kith {
namespace {

bool ending(const Task& task) {
  return task.phase == TaskPhase::kLeading || task.phase == TaskPhase::kStopping;
}

/// Its tasks may end by design, so that each run is a piece of work. Any host may start the next.
bool works_in_runs(const ServiceDoc* service) {
  if (service == nullptr) return false;
  const ServiceSpec& spec = service->spec;
  return spec.mode == ServiceMode::kReplicated && !is_scheduled(spec) &&
         spec.failover == Failover::kEager &&
         (spec.restart.condition != RestartCondition::kAny ||
          spec.restart.delay > RestartPolicy{}.delay);
}

/// Puts the host of the last run before the target. Hosts can disagree on the target of an empty
/// slot, and the record of a successor can arrive after the end of a run. Two would then do the
/// work. A periodic task that is updated while it waits leaves no record of its host.
void follow_last_run(SlotView& view, const std::deque<TaskRecord>& history) {
  SlotFacts& facts = view.facts;
  if (!works_in_runs(view.service) || !facts.place) return;
  const ServiceDoc& service = *view.service;
  PeerCopy last;
  const auto consider = [&](const PeerCopy& copy) {
    if (copy.record->service_id == service.id &&
        (last.record == nullptr || outranks(*copy.record, *last.record)))
      last = copy;
  };
  std::ranges::for_each(view.peers, consider);
  for (const TaskRecord& task : history) consider({.record = &task});
  const bool mine = last.record != nullptr && last.record->node == view.self;
  const bool periodic = service.spec.restart.delay > RestartPolicy{}.delay;
  const bool has_run =
      last.record == nullptr
          ? periodic && settled_generation(service) != service.generation
          : (mine || !last.hidden) && (last.record->state == TaskState::kComplete ||
                                       last.record->state == TaskState::kFailed ||
                                       (periodic && last.record->generation != service.generation));
  if (!has_run) return;
  const bool first =
      mine && (facts.place == 0U || (service.spec.prefer.empty() && service.spec.apart.empty()));
  facts.target = first ? view.self : NodeId{};
  facts.place = first ? 0 : *facts.place + 1;
}

std::string why_of(const Action& action, const SlotView& view) {
  if (action.kind == ActionKind::kYield) return "the task on another host stays";
  if (action.kind == ActionKind::kDrop) return "a healthy task runs elsewhere";
  if (action.kind == ActionKind::kReplace) return "updated";
  if (action.kind == ActionKind::kLapse)
    return "no majority of " + Subject::of(view.slot).voters() + " confirms its lease";
  if (action.row == 4) return "it moves";
  if (action.row == 7 && !view.facts.displaced_by.empty())
    return view.facts.displaced_by + " is more important, and needs its room";
  return action.row == 7 ? "it is no longer needed here" : "replaced";
}

/// Of the copy that was started last; nothing if there was none.
std::optional<Generation> last_generation(const std::vector<Task>& tasks,
                                          const std::deque<TaskRecord>& history) {
  const TaskRecord* last = nullptr;
  const auto consider = [&](const TaskRecord& task) {
    if (last == nullptr || outranks(task, *last)) last = &task;
  };
  for (const Task& task : tasks) consider(task.record);
  for (const TaskRecord& task : history) consider(task);
  return last == nullptr ? std::nullopt : std::optional(last->generation);
}

size_t size_of(const ReconcileEffects& effects) {
  return effects.publish.size() + effects.retract.size() + effects.refuse.size() +
         effects.unrefuse.size() + effects.commands.size();
}

}  // namespace

Reconciler::Reconciler(NodeId self, std::string node_name, const ReconcileConfig& config, Rng rng)
    : self_(self), node_name_(std::move(node_name)), config_(config), rng_(rng) {}

void Reconciler::update(Situation situation, Now now, ReconcileEffects& out) {
  touch();
  situation_ = std::move(situation);
  if (situation_.synced) stalled_ = false;
  sides_.observe(*situation_.nodes, now.mono);
  const size_t before = size_of(out);
  look_at_all(now, out);
  touched_ = size_of(out) != before;
}

void Reconciler::handle(const HostEvent& event, Now now, ReconcileEffects& out) {
  touch();
  seen_ = std::max(seen_, now.mono);
  if (on_image(event, now, out)) return;
  std::visit([&](const auto& what) { on(what, now, out); }, event);
}

void Reconciler::advance(Now now, ReconcileEffects& out) {
  if (!acts(now.mono)) {
    seen_ = std::max(seen_, now.mono);
    return;
  }
  seen_ = std::max(seen_, now.mono);
  next_.reset();
  ++changes_;
  if (now.mono >= sides_.next_deadline()) sides_.observe(*situation_.nodes, now.mono);
  const size_t before = size_of(out);
  for (const SlotKey& slot : concerns()) look(slot, now, out);
  touched_ = size_of(out) != before;  // what was done for one slot may open the way for another
}

bool Reconciler::acts(Instant now) const {
  return touched_ || now >= next_deadline();
}

void Reconciler::touch() {
  ++changes_;
  touched_ = true;
  next_.reset();
}

Instant Reconciler::next_deadline() const {
  if (next_) return *next_;
  Instant next = kNever;
  // What lies at or before `seen_` was acted upon, or waits for an event and not for time.
  const auto consider = [&](Instant at) {
    if (at > seen_) next = std::min(next, at);
  };
  consider(sides_.next_deadline());
  consider(engine_awaited_until_);
  for (const auto& [slot, local] : slots_) {
    for (const Task& task : local.tasks) {
      consider(task.due);
      if (!task.record.stable && task.running_since != kNever)
        consider(task.running_since + task.monitor);
      consider(progress_deadline(task));
      consider(excused_until(task));
    }
    consider(local.not_before);
    consider(local.retry_at);
    if (local.image) consider(local.image->retry_at);
    consider(local.held_until);
    consider(local.provisional_until);
    if (local.refused) consider(local.retry_at + kRefusalLasts);
    const SlotFacts facts = facts_of(slot);
    const ServiceDoc* service = service_of(slot);
    if (local.absent_since && facts.place) {
      const Instant turn =
          *local.absent_since + kTakeoverStep * std::max<uint32_t>(*facts.place, 1);
      consider(turn);
      if (local.leased) consider(turn + kLeaseTime);
      if (works_in_runs(service)) consider(turn + kTakeoverStep);
    }
    if (local.leased && !local.tasks.empty()) consider(local.holds_until());
    if (service && local.open_since) consider(*local.open_since + rollout_config(*service).delay);
  }
  next_ = next;
  return next;
}

void Reconciler::replace(const std::string& task_id, std::string_view why, Now now,
                         ReconcileEffects& out) {
  const Found found = find(task_id);
  if (found.task == nullptr || paused(found.task->record.slot) || leaving_) return;
  if (found.task->phase != TaskPhase::kRunning) return;
  touch();
  const TaskRecord before = found.task->record;
  stop(*found.local, task_id, true, why, now, out);
  if (facts_of(before.slot).run.empty()) create(before.slot, *found.local, &before, now);
  look(before.slot, now, out);
}

void Reconciler::withdraw(const std::string& task_id, Now now, ReconcileEffects& out) {
  const Found found = find(task_id);
  if (found.task == nullptr || found.task->phase != TaskPhase::kStarting) return;
  touch();
  found.task->phase = TaskPhase::kWaiting;
  end(*found.local, task_id, TaskState::kShutdown, now, out);
}

void Reconciler::stalled() {
  touch();
  stalled_ = true;
  sides_.stalled();
}

void Reconciler::leave(Now now, ReconcileEffects& out) {
  touch();
  leaving_ = true;
  look_at_all(now, out);
}

std::vector<TaskRecord> Reconciler::tasks() const {
  std::vector<TaskRecord> all;
  for (const auto& [slot, local] : slots_)
    for (const Task& task : local.tasks) all.push_back(task.record);
  return all;
}

bool Reconciler::starting(std::string_view task_id) const {
  for (const auto& [slot, local] : slots_)
    for (const Task& task : local.tasks)
      if (task.record.id == task_id) return task.phase == TaskPhase::kStarting;
  return false;
}

std::vector<SlotKey> Reconciler::concerns() const {
  std::vector<SlotKey> keys;
  keys.reserve(slots_.size());
  for (const auto& [slot, local] : slots_) keys.push_back(slot);
  return keys;
}

std::vector<TaskRecord> Reconciler::history() const {
  std::vector<TaskRecord> all;
  for (const auto& [slot, local] : slots_)
    all.insert(all.end(), local.history.begin(), local.history.end());
  return all;
}

const ServiceDoc* Reconciler::service_of(const SlotKey& slot) const {
  const auto at = situation_.services.find(slot.service);
  return at == situation_.services.end() ? nullptr : at->second.get();
}

SlotFacts Reconciler::facts_of(const SlotKey& slot) const {
  const auto at = situation_.slots.find(slot);
  return at == situation_.slots.end() ? SlotFacts{} : at->second;
}

bool Reconciler::counts(const TaskIndex::Entry& entry) const {
  return entry.record->node != self_ || entry.epoch < situation_.epoch;
}

PeerCopy Reconciler::peer_of(const TaskIndex::Entry& entry) const {
  const NodeId& node = entry.record->node;
  const auto at = situation_.nodes->find(node);
  const Liveness liveness = at == situation_.nodes->end() ? Liveness::kDead : at->second;
  const bool gone = liveness == Liveness::kDead || liveness == Liveness::kLeft;
  return {.record = entry.record.get(),
          .hidden = gone || node == self_,
          .suspect = liveness == Liveness::kSuspect,
          .separation = sides_.from(node)};
}

void Reconciler::look_at_all(Now now, ReconcileEffects& out) {
  seen_ = std::max(seen_, now.mono);
  std::vector<SlotKey> keys = concerns();
  for (const auto& [slot, facts] : situation_.slots)
    if (!slots_.contains(slot)) keys.push_back(slot);
  std::sort(keys.begin(), keys.end());
  for (const SlotKey& slot : keys) look(slot, now, out);
}

void Reconciler::look(const SlotKey& slot, Now now, ReconcileEffects& out) {
  auto at = slots_.find(slot);
  if (at == slots_.end()) {
    const SlotFacts facts = facts_of(slot);
    const bool concerns = facts.target == self_ || facts.move_to == self_ || facts.place;
    if (!concerns || service_of(slot) == nullptr) return;
    at = slots_.try_emplace(slot).first;
  }
  LocalSlot& local = at->second;
  drop_stale_refusal(slot, local, now, out);
  forget_failures(slot, local);
  end_stale_back_off(slot, local, now.mono);
  if (now.mono >= engine_awaited_until_ && !local.tasks.empty() &&
      !awaits_engine(local.tasks.back().record, now.mono))
    end_waiting(local, now, out);
  unguard(slot, local, now.mono, out);
  guard_in_place(slot, local, now.mono, out);
  follow_fence(local, now, out);
  fire(local, now, out);
  replace_unhealthy(slot, local, now, out);
  constexpr int kRounds = 4;  // an action may call for the next; none calls for itself
  local.asks_lease = false;
  bool fetches = false;
  bool postponed = false;
  for (int round = 0; round < kRounds; ++round) {
    const SlotView view = view_of(slot, local, now.mono);
    std::vector<Action> actions = plan(view);
    local.asks_lease =
        std::erase_if(actions, [](const Action& a) { return a.kind == ActionKind::kLease; }) > 0;
    fetches =
        std::erase_if(actions, [](const Action& a) { return a.kind == ActionKind::kFetch; }) > 0;
    // A task keeps serving while its replacement could not start.
    const auto too_early = [&](const Action& a) {
      return a.kind == ActionKind::kReplace && healthy(find(a.task_id).task->record) &&
             await_dependencies(slot, local, now.mono);
    };
    postponed = std::erase_if(actions, too_early) > 0;
    if (actions.empty()) break;
    for (const Action& action : actions) apply(action, view, local, now, out);
  }
  // The image that a postponed update or start has fetched stays known.
  if (!postponed && !(local.asks_lease && facts_of(slot).displaces))
    tend_image(slot, local, fetches, now, out);
  follow_fence(local, now, out);
  record_sides(slot, local);
  start_waiting(slot, local, now, out);
  // It is given back: what is to run later asks anew.
  if (!local.asks_lease && local.tasks.empty()) local.until = Instant::min();
  publish_dirty(local, out);
  remove_outlived(slot, local, out);
  forget_if_done(slot, local, out);
}

SlotView Reconciler::view_of(const SlotKey& slot, LocalSlot& local, Instant now) {
  SlotView view;
  view.slot = slot;
  view.self = self_;
  view.service = service_of(slot);
  view.facts = facts_of(slot);
  view.paused = (paused(slot) || !announced_) && !defective(Defect::kNoBootPause);
  view.synced = situation_.synced && !stalled_;
  view.leaving = leaving_;
  view.roster_size = static_cast<uint32_t>(situation_.nodes->size());
  view.alive = sides_.alive();
  for (const TaskIndex::Entry& entry : situation_.tasks->of(slot))
    if (counts(entry)) view.peers.push_back(peer_of(entry));

  if (view.service) begin_run(*view.service, local);
  bool any = false;
  bool outdated = false;
  for (const Task& task : local.tasks) {
    const bool due = task.phase == TaskPhase::kBackingOff && task.due <= now;
    view.own.push_back({.record = &task.record,
                        .due = due,
                        .asked = &task.asked,
                        .claims = task.claims,
                        .term_before_boot = task.term_before_boot,
                        .guarded = task.guarded});
    if (task.record.exclusive_volumes) view.facts.alone = true;
    if (!view.service) continue;
    any = any || occupies(*view.service, task.record);
    if (!present(task.record)) continue;
    outdated = outdated || task.record.generation != view.service->generation;
  }
  for (const PeerCopy& peer : view.peers) {
    if (peer.hidden || !view.service || !occupies(*view.service, *peer.record)) continue;
    any = true;
    outdated = outdated || peer.record->generation != view.service->generation;
  }
  // A slot is missed from when it may run, not from the end of a job's run before. After a long
  // wait for a host, all that can stand in would otherwise start it together with its target.
  const bool rests =
      view.service && view.facts.target.none() && (is_job(view.service->spec) || !view.facts.place);
  if (any || view.paused || !view.service || rests)
    local.absent_since.reset();
  else if (!local.absent_since)
    local.absent_since = now;
  if (view.service) local.leased = needs_lease(*view.service);
  view.leased = local.holds(now);
  view.has_image = has_image(local, view.service, view.facts.displaces);
  outdated = outdated || view.facts.outgrown;
  view.open = view.service && (!outdated || is_open(*view.service, slot, local, now));
  const bool done = view.service && is_finished(view, local, now);
  // A finished slot was not missed. After an update its target gets the first turn again.
  if (std::exchange(local.was_finished, done) && !done && local.absent_since)
    local.absent_since = now;
  if (local.absent_since) {
    view.absent_for = now - *local.absent_since;
    follow_last_run(view, local.history);
  }
  view.can_start = !done && can_start(view, local, now);
  return view;
}

bool Reconciler::can_start(const SlotView& view, const LocalSlot& local, Instant now) const {
  if (!engine_up_ || !listed_ || leaving_ || view.service == nullptr) return false;
  // What a copy that backs off is updated to may be the mend: it does not wait as long.
  const bool mended = std::any_of(view.own.begin(), view.own.end(), [&](const OwnCopy& own) {
    return own.record->backing_off && own.record->generation != view.service->generation;
  });
  if ((now < local.not_before && !mended) || index_.size() >= kMaxLocalTasks) return false;
  // Placement counts only targets. A duplicate here may yet be the task that stays.
  const uint32_t most = view.service->spec.max_replicas_per_node;
  if (most != 0 && local.absent_since && view.service->spec.failover != Failover::kPinned) {
    const auto is_here = [&](const Task& task) { return occupies(*view.service, task.record); };
    uint32_t here = 0;
    for (auto at = slots_.lower_bound({view.slot.service, 0, {}});
         at != slots_.end() && at->first.service == view.slot.service; ++at)
      if (std::ranges::any_of(at->second.tasks, is_here)) ++here;
    if (here >= most) return false;
  }
  return !local.refused;
}

bool Reconciler::is_finished(const SlotView& view, LocalSlot& local, Instant now) {
  if (const std::string& run = view.facts.run; is_scheduled(view.service->spec))
    return run.empty() || index_.contains(run) ||
           std::ranges::count(local.history, run, &TaskRecord::id) != 0;
  std::vector<const TaskRecord*> records;
  for (const OwnCopy& own : view.own) {
    // What is to be updated may run beside an update that has ended for good.
    const bool updates = view.open && local.tried == view.service->rollout &&
                         own.record->generation != view.service->generation;
    if (present(*own.record) && !updates) return false;
    records.push_back(own.record);
  }
  for (const PeerCopy& peer : view.peers) records.push_back(peer.record);
  for (const TaskRecord& task : local.history) records.push_back(&task);
  const Generation wanted = wanted_of(*view.service, view.slot, local, now);
  return finished(*view.service, view.slot, wanted, records);
}

void Reconciler::apply(const Action& action, const SlotView& view, LocalSlot& local, Now now,
                       ReconcileEffects& out) {
  if (action.kind == ActionKind::kStart) {
    const Generation wanted = wanted_of(*view.service, view.slot, local, now.mono);
    const bool tries_anew = action.row == 0 && local.tried != view.service->rollout;
    if (tries_anew || last_generation(local.tasks, local.history).value_or(wanted) != wanted)
      local.restarts = {};
    if (tries_anew) {
      local.tried = view.service->rollout;
      for (KeptTask& kept : local.kept) kept.for_good = false;
    }
    if (action.row != 0)
      local.provisional_until =
          view.facts.provisional ? now.mono + kProvisionalFor : Instant::min();
    TaskMove moved = view.facts.moved;
    moved.at = std::max(moved.at, now.wall);
    // Without a move, the slot came here as its last task on this host did.
    if (view.facts.moved.cause == MoveCause::kNone)
      moved = !local.tasks.empty()     ? local.tasks.back().record.moved
              : !local.history.empty() ? local.history.front().moved
                                       : TaskMove{};
    Task& task = create(view.slot, local, nullptr, now);
    task.record.moved = std::move(moved);
    task.record.moving = action.moving;
    task.overlaps = action.row == 0;
    if (continue_from_swarm(task, *view.service, local, now, out)) return;
    return say(task.record, "assigned", "starts here (row " + std::to_string(action.row) + ")",
               out);
  }
  const Found found = find(action.task_id);
  if (found.task == nullptr) return;
  Task& task = *found.task;
  task.dirty = true;
  // What ailed the copy before it is no reason for its end.
  if (action.kind == ActionKind::kStop || action.kind == ActionKind::kYield ||
      action.kind == ActionKind::kDrop || action.kind == ActionKind::kLapse ||
      action.kind == ActionKind::kReplace)
    task.record.error.clear();
  switch (action.kind) {
    case ActionKind::kRestart:
      return restart(task, local, now, out);
    case ActionKind::kReplace: {
      const TaskRecord before = task.record;
      const bool reordered =
          task.record.exclusive_volumes && rollout_config(*view.service).start_first;
      stop(local, action.task_id, true,
           reordered ? "updated stop-first, because it has an anonymous volume"
                     : why_of(action, view),
           now, out);
      local.restarts = {};
      local.not_before = Instant::min();
      create(view.slot, local, &before, now);
      return;
    }
    case ActionKind::kStop:
    case ActionKind::kYield:
      // If the slot comes back, its failures before this run are no crash loop.
      if (const Task* ends = find(action.task_id).task; ends && ends->phase == TaskPhase::kRunning)
        local.restarts = {.attempts = local.restarts.attempts};
      return stop(local, action.task_id, true,
                  leaving_ ? "its host is leaving the cluster" : why_of(action, view), now, out);
    case ActionKind::kDrop:
    case ActionKind::kLapse:
      return stop(local, action.task_id, false, why_of(action, view), now, out);
    case ActionKind::kAsk:
      do task.record.ask = rng_.next();
      while (task.record.ask == 0);
      task.record.confirmations.clear();
      task.asked = action.asked;
      return say(task.record, "ask", "has a duplicate, and stops once that is confirmed to run",
                 out);
    case ActionKind::kUnask:
      task.record.ask = 0;
      task.asked.clear();
      return;
    case ActionKind::kConfirm:
      task.record.confirmations = action.confirmations;
      return;
    case ActionKind::kClaim:
      ++task.claims;
      if (action.side == 0) {
        task.record.term = 0;
        return;
      }
      task.record.term = next_term(view, {});
      task.record.side = action.side;
      task.record.moving |= action.moving;
      return say(task.record, "claim", "stays after a partition, and its duplicate stops", out);
    case ActionKind::kReturn:
      ++task.claims;
      task.record.term = next_term(view, {});
      task.record.moving = true;
      return say(task.record, "claim", "returns to its anonymous volume after a boot", out);
    case ActionKind::kSettle:
      task.record.moving = false;
      return;
    case ActionKind::kStart:
    case ActionKind::kLease:
    case ActionKind::kFetch:
      return;
  }
}

void Reconciler::restart(Task& task, LocalSlot& local, Now now, ReconcileEffects& out) {
  const ServiceDoc* service = service_of(task.record.slot);
  const bool resumes = service && service->spec.restart.resumes && task.after_interruption;
  if (task.after_success && service && !resumes &&
      !local.restarts.allowed(service->spec.restart, *task.after_success)) {
    const std::string id = task.record.id;
    return end(local, id, TaskState::kShutdown, now, out);
  }
  task.phase = TaskPhase::kWaiting;
  task.due = kNever;
  task.record.backing_off = false;
  task.record.state = TaskState::kAssigned;
  task.record.since = now.wall;
  task.record.message = "restarting";
}

void Reconciler::clear_refusal(const SlotKey& slot, LocalSlot& local, ReconcileEffects& out) {
  if (local.refused) out.unrefuse.push_back(slot);
  local.refused.reset();
  local.refusals = 0;
  local.retry_at = kNever;
}

void Reconciler::drop_stale_refusal(const SlotKey& slot, LocalSlot& local, Now now,
                                    ReconcileEffects& out) {
  if (!local.refused || !situation_.synced || unreadable(slot)) return;
  const ServiceDoc* service = service_of(slot);
  const bool same = service && service->id == local.refused->service_id && wants(*service, slot) &&
                    wanted_of(*service, slot, local, now.mono) == local.refused->generation;
  if (same) {
    // Where all refused, each comes into question again after its wait: what ailed one of them may
    // have passed, while the first in the walk may never get well. Nor does anybody else take it
    // while a copy of it runs here.
    const bool only_here = facts_of(slot).all_refused || !local.tasks.empty();
    // An evicted slot does not come back by itself, and the refusal would only keep a failover
    // away.
    const bool steers = !only_here && !facts_of(slot).evicted;
    if (now.mono < local.retry_at + (steers ? kRefusalLasts : Duration{})) return;
    out.unrefuse.push_back(slot);
    local.refused.reset();
    local.retry_at = kNever;
    return;
  }
  clear_refusal(slot, local, out);
  local.restarts = {};
  local.not_before = Instant::min();
}

void Reconciler::forget_failures(const SlotKey& slot, LocalSlot& local) const {
  if (local.restarts.failures == 0 || !local.tasks.empty() || local.refused || paused(slot)) return;
  const SlotFacts facts = facts_of(slot);
  const auto runs_there = [&](const TaskIndex::Entry& entry) {
    return counts(entry) && !peer_of(entry).hidden && healthy(*entry.record);
  };
  if (!(facts.elsewhere || facts.evicted) || facts.move_to == self_ ||
      std::ranges::none_of(situation_.tasks->of(slot), runs_there))
    return;
  local.restarts = {.attempts = local.restarts.attempts};
  local.not_before = Instant::min();
}

void Reconciler::refuse(const TaskRecord& task, LocalSlot& local, Duration longest, Instant now,
                        ReconcileEffects& out) {
  Duration wait = config_.refused_retry;
  for (uint32_t i = 0; i < local.refusals && wait < longest; ++i) wait *= 2;
  ++local.refusals;
  // Who refuses no more is the target again, and has to be free to start.
  local.retry_at = std::max(now + std::min(wait, longest), local.not_before);
  local.refused = RefusedRecord{.node = self_,
                                .slot = task.slot,
                                .service_id = task.service_id,
                                .generation = task.generation,
                                .reason = task.error};
  out.refuse.push_back(*local.refused);
  say(task, "refused", task.error, out);
}

void Reconciler::record_sides(const SlotKey& slot, LocalSlot& local) {
  for (Task& task : local.tasks) {
    const TaskRecord* lost = nullptr;
    bool contested = false;
    for (const TaskIndex::Entry& entry : situation_.tasks->of(slot)) {
      const TaskRecord& other = *entry.record;
      if (other.node == self_ || !present(other)) continue;
      if (!peer_of(entry).hidden)
        contested = contested || task.claims > 0 || other.node == task.stands_in_for;
      else if (lost == nullptr || outranks(other, *lost))
        lost = &other;
    }
    if (contested) continue;  // the other node is deciding by what was published
    task.claims = 0;
    task.stands_in_for = lost == nullptr ? NodeId{} : lost->node;
    const uint32_t side = sides_.from(task.stands_in_for).side;
    if (std::exchange(task.record.side, side) != side) task.dirty = true;
  }
}

// A lead that is over becomes a stop; a run that lasted becomes stable.
void Reconciler::fire(LocalSlot& local, Now now, ReconcileEffects& out) {
  for (Task& task : local.tasks) {
    if (task.phase == TaskPhase::kLeading && task.due <= now.mono) send_stop(task, out);
    if (now.mono >= local.provisional_until && std::exchange(task.record.provisional, false))
      task.dirty = true;
    if (task.phase != TaskPhase::kRunning || task.record.stable || !healthy(task.record)) continue;
    if (task.running_since == kNever || now.mono < task.running_since + task.monitor) continue;
    task.record.stable = true;
    task.dirty = true;
  }
}

void Reconciler::start_waiting(const SlotKey& slot, LocalSlot& local, Now now,
                               ReconcileEffects& out) {
  const bool waits = paused(slot) && !defective(Defect::kNoBootPause);
  if (waits || !engine_up_ || !listed_ || leaving_) return;
  if (!local.holds(now.mono) && !defective(Defect::kStartUnleased)) return;
  if (await_dependencies(slot, local, now.mono)) return;
  const bool blocked = std::any_of(local.tasks.begin(), local.tasks.end(), ending);
  for (Task& task : local.tasks) {
    if (task.phase != TaskPhase::kWaiting || (blocked && !task.overlaps)) continue;
    const ServiceDoc* service = service_of(task.record.slot);
    if (service == nullptr || service->id != task.record.service_id) continue;
    const Generation settled = settled_generation(*service);
    const Generation asked = task.record.generation;
    // It has not begun: an edit may have come meanwhile, or, while an older copy was ending, a
    // failure that closes its slot again.
    const bool goes_on =
        asked == settled ||
        (asked == service->generation &&
         (task.again || wanted_of(*service, task.record.slot, local, now.mono) == asked));
    if (!goes_on) {
      task.record.generation = settled;
      task.record.image = image_of(*service, settled);
    }
    task.spec_json = spec_of(*service, task.record.generation);
    task.grace = service->spec.stop_grace;
    task.monitor = rollout_config(*service).monitor;
    task.phase = TaskPhase::kStarting;
    task.guarded = local.leased;
    task.record.state = TaskState::kPreparing;
    task.record.message = "preparing";
    task.record.since = now.wall;
    task.dirty = true;
    out.commands.push_back(StartTask{.task_id = task.record.id,
                                     .slot = task.record.slot,
                                     .service_id = task.record.service_id,
                                     .generation = task.record.generation,
                                     .term = task.record.term,
                                     .spec_json = task.spec_json,
                                     .node_name = node_name_,
                                     .node = self_,
                                     .run_until = local.leased ? local.until : kNever,
                                     .freezes = local.leased && local.freezes,
                                     .moved = task.record.moved.text()});
    say(task.record, "start", "term " + std::to_string(task.record.term), out);
  }
}

void Reconciler::publish_dirty(LocalSlot& local, ReconcileEffects& out) {
  for (Task& task : local.tasks) {
    if (task.dirty) out.publish.push_back(task.record);
    task.dirty = false;
  }
}

// Nothing is kept of a slot that is no more.
void Reconciler::forget_if_done(const SlotKey& slot, LocalSlot& local, ReconcileEffects& out) {
  if (!local.tasks.empty() || paused(slot)) return;
  const ServiceDoc* service = service_of(slot);
  const bool crowded = slots_.size() > kMaxLocalSlots && service && completed(*service, slot);
  if (!service || !wants(*service, slot) || crowded) {
    for (const TaskRecord& task : local.history) out.retract.push_back(task.id);
    // With the engine away the next Inventory shows them, and nobody wants them then.
    if (engine_up_)
      for (const KeptTask& kept : local.kept)
        out.commands.push_back(RemoveTask{.task_id = kept.id});
    clear_refusal(slot, local, out);
    drop_image(local, out);
    slots_.erase(slot);
    return;
  }
  const bool waits_its_turn = local.open_since && facts_of(slot).outgrown;
  if (local.history.empty() && !local.refused && !local.absent_since && !local.asks_lease &&
      !waits_its_turn && !local.image && local.not_before <= seen_)
    slots_.erase(slot);
}

}  // namespace kith
