// The life of a task: what the host says of it, and what becomes of it.

#include <algorithm>
#include <limits>
#include <utility>

#include "base/bytes.h"
#include "base/defects.h"
#include "engine/reconcile.h"
#include "state/job.h"
#include "state/swarm_import.h"
#include "state/unit_service.h"

namespace kith {
namespace {

constexpr Duration kDefaultGrace = std::chrono::seconds(10);
constexpr std::string_view kUnhealthyWords = "task: unhealthy container";
constexpr std::string_view kOverdueWords =
    "task: not healthy within the progress deadline (label io.kith.progress-deadline)";

/// A wish holds only for a host that can run the task. One that fails on the next host too stays
/// there, and so does one with data.
bool gives_up_wish(const TaskRecord& task, const ServiceDoc* service, uint32_t failures) {
  if (service == nullptr || failures < kMaxStartFailures || task.exclusive_volumes) return false;
  const ServiceSpec& spec = service->spec;
  return (task.moved.for_wish() ||
          (!spec.prefer.empty() && task.moved.cause != MoveCause::kFailed &&
           task.moved.cause != MoveCause::kRequested)) &&
         spec.mode == ServiceMode::kReplicated && !is_scheduled(spec) &&
         (spec.failover == Failover::kEager || spec.failover == Failover::kMajority) &&
         std::ranges::none_of(spec.mounts, is_host_data);
}

/// More failures than attempts: none is left. So `finished` reads it, here and on other hosts. A
/// long run begins the failures anew, and a window the attempts.
void set_failures(TaskRecord& task, uint32_t failures, const RestartPolicy& policy, bool again) {
  constexpr uint64_t kMost = std::numeric_limits<uint32_t>::max() - 1;
  const auto attempts = static_cast<uint32_t>(std::min(policy.max_attempts, kMost));
  task.failures = failures;
  if (attempts != 0)
    task.failures = again ? std::min(failures, attempts) : std::max(failures, attempts + 1);
}

void wait_to_restart(Task& task, Duration wait, uint32_t failures, Now now) {
  task.phase = TaskPhase::kBackingOff;
  task.due = now.mono + wait;
  task.record.backing_off = true;
  task.record.state = TaskState::kReady;
  task.record.message = waiting_words(wait, failures);
}

bool completes_on_success(const RestartPolicy& policy) {
  return policy.condition != RestartCondition::kAny && !policy.resumes;
}

/// Compose lets a slow start finish. A migration that is killed each time never would. But an
/// update that asks for a rollback gets it as soon as under Swarm, unless it sets a deadline.
bool may_start_slowly(const ServiceSpec& spec, bool updating) {
  return spec.labels.contains("com.docker.stack.namespace") &&
         (!updating || spec.update.on_failure != FailureAction::kRollback ||
          spec.labels.contains("io.kith.progress-deadline"));
}

}  // namespace

void Reconciler::LocalSlot::back_off(Instant end, const ServiceDoc* service) {
  not_before = end;
  backed_off_in = service == nullptr ? RolloutId{} : service->rollout;
}

Reconciler::Found Reconciler::find(const std::string& task_id) {
  const auto at = index_.find(task_id);
  if (at == index_.end()) return {};
  const auto local = slots_.find(at->second);
  if (local == slots_.end()) return {};
  for (Task& task : local->second.tasks)
    if (task.record.id == task_id) return {.local = &local->second, .task = &task};
  return {};
}

void Reconciler::say(const TaskRecord& task, std::string_view action, std::string text,
                     ReconcileEffects& out) const {
  out.events.push_back({.slot = task.slot,
                        .task_id = task.id,
                        .action = std::string(action),
                        .text = std::move(text)});
}

Task& Reconciler::create(const SlotKey& slot, LocalSlot& local, const TaskRecord* before, Now now) {
  Term highest = 0;
  for (const TaskIndex::Entry& entry : situation_.tasks->of(slot))
    if (counts(entry)) highest = std::max(highest, entry.record->term);
  for (const Task& task : local.tasks) highest = std::max(highest, task.record.term);
  for (const TaskRecord& task : local.history) highest = std::max(highest, task.term);
  if (before != nullptr) highest = std::max(highest, before->term);

  std::string seed = self_.hex() + std::to_string(rng_.next()) + "." + std::to_string(rng_.next());
  Task task;
  TaskRecord& record = task.record;
  if (before == nullptr) record.id = facts_of(slot).run;
  if (record.id.empty()) record.id = docker_id_from(as_bytes(seed));
  record.slot = slot;
  constexpr Term kMost = std::numeric_limits<Term>::max();  // whoever says it must not start over
  record.term = std::min(highest, kMost - 1) + 1;
  if (highest > 0 && defective(Defect::kTermNotAdvanced)) record.term = highest;
  record.node = self_;
  record.state = TaskState::kAssigned;
  record.message = "assigned";
  record.created = record.since = now.wall;
  record.held_since = tenure_start(slot, local, before, now.wall);
  if (before != nullptr) {
    record.service_id = before->service_id;
    record.generation = before->generation;
    record.image = before->image;
  }
  if (const ServiceDoc* service = service_of(slot);
      service && (before == nullptr || service->id == before->service_id)) {
    // What has begun goes on as it began.
    const bool again = before != nullptr && before->generation == service->generation;
    task.again = again;
    record.service_id = service->id;
    record.generation = again ? service->generation : wanted_of(*service, slot, local, now.mono);
    // The old version restarts for as long as the update's image is known to be missing.
    if (before != nullptr && before->generation == settled_generation(*service) && local.image &&
        !has_image(local, service))
      record.generation = before->generation;
    record.image = image_of(*service, record.generation);
    task.grace = service->spec.stop_grace;
    task.monitor = rollout_config(*service).monitor;
  }
  record.exclusive_volumes =
      before != nullptr && before->exclusive_volumes && before->generation == record.generation;
  record.failures = local.restarts.failures;
  record.provisional = now.mono < local.provisional_until;
  if (before != nullptr) record.moved = before->moved;
  index_[record.id] = slot;
  return local.tasks.emplace_back(std::move(task));
}

WallTime Reconciler::tenure_start(const SlotKey& slot, const LocalSlot& local,
                                  const TaskRecord* before, WallTime now) const {
  if (before == nullptr && !local.tasks.empty()) before = &local.tasks.front().record;
  if (before != nullptr && before->held_since != WallTime{}) return before->held_since;
  // Later than every task that it replaces, whatever the hosts' clocks say.
  for (const TaskIndex::Entry& entry : situation_.tasks->of(slot))
    if (present(*entry.record))
      now.ms = std::max(now.ms, std::min(entry.record->held_since.ms, INT64_MAX - 1) + 1);
  return now;
}

// The one that takes the place of a failed one; it shows the failure until it starts.
void Reconciler::succeed(const TaskRecord& before, LocalSlot& local, Duration wait, bool overlaps,
                         Now now) {
  for (const Task& task : local.tasks)  // a newer one of mine is there already
    if (present(task.record) && outranks(task.record, before)) return;
  const ServiceDoc* job = service_of(before.slot);
  if (job && is_scheduled(job->spec)) return;
  if (job && is_job(job->spec) &&
      (before.generation != job->generation || completed(*job, before.slot)))
    return;
  Task& next = create(before.slot, local, &before, now);
  next.overlaps = overlaps;
  if (!announced_) next.term_before_boot = before.term;
  next.record.error = before.error;
  const ServiceDoc* service = service_of(before.slot);
  const bool known = service && service->id == before.service_id;
  if (!known) next.after_success = before.state == TaskState::kComplete;
  ++local.restarts.attempts;
  if (known && wait == Duration{}) return;
  wait_to_restart(next, wait, local.restarts.failures, now);
}

/// A new task of a slot that had ended under Swarm waits for the rest of its restart delay, or ends
/// in the same way without a container. True: it has ended.
bool Reconciler::continue_from_swarm(Task& task, const ServiceDoc& service, LocalSlot& local,
                                     Now now, ReconcileEffects& out) {
  using enum EndedInSwarm::Outcome;
  TaskRecord& record = task.record;
  const auto ended = ended_in_swarm(service, record.slot, record.generation);
  if (!ended) return false;
  if (ended->outcome == kRestarts) {
    const Duration wait = std::min<Duration>(
        std::chrono::milliseconds(ended->restart.ms - now.wall.ms), service.spec.restart.delay);
    if (wait > Duration{}) wait_to_restart(task, wait, 1, now);
    return false;
  }
  task.phase = TaskPhase::kStopping;
  record.message = "ended under Swarm";
  if (ended->outcome == kFailed) record.error = "task: failed under Swarm";
  set_failures(record, 1, service.spec.restart, false);
  end(local, std::string(record.id),
      ended->outcome == kFailed ? TaskState::kFailed : TaskState::kComplete, now, out);
  return true;
}

void Reconciler::stop(LocalSlot& local, const std::string& task_id, bool lead, std::string_view why,
                      Now now, ReconcileEffects& out) {
  const Found found = find(task_id);
  if (found.task == nullptr || found.task->record.desired != TaskState::kRunning) return;
  Task& task = *found.task;
  if (!started(task)) return end(local, task_id, TaskState::kShutdown, now, out);
  TaskRecord& record = task.record;
  record.desired = TaskState::kShutdown;
  record.message = "stopping: " + std::string(why);
  record.confirmations.clear();
  record.moving = false;
  task.dirty = true;
  if (const ServiceDoc* service = service_of(record.slot);
      service && service->id == record.service_id)
    task.grace = service->spec.stop_grace;
  if (task.guarded || service_of(record.slot) == nullptr ||
      service_of(record.slot)->policy_change == 0)
    task.grace = grace_left(local, task.grace, now.mono);
  const ServiceDoc* doc = service_of(record.slot);
  task.grace_ends = doc != nullptr && is_unit(doc->spec)
                        ? kNever
                        : now.mono + lead_of(record, local) + task.grace;
  say(record, "stop", std::string(why), out);
  if (task.phase == TaskPhase::kRunning && lead && config_.stop_lead > Duration{}) {
    task.phase = TaskPhase::kLeading;
    task.due = now.mono + lead_of(record, local);
    return;
  }
  send_stop(task, out);
}

bool Reconciler::in_grace_period(Instant now) const {
  const auto has_time = [&](const Task& task) {
    return now < task.grace_ends && !task.fenced && !task.keeps_container;
  };
  return engine_up_ && std::ranges::any_of(slots_, [&](const auto& slot) {
           return std::ranges::any_of(slot.second.tasks, has_time);
         });
}

void Reconciler::send_stop(Task& task, ReconcileEffects& out) {
  task.phase = TaskPhase::kStopping;
  task.due = kNever;
  // With the engine away the Inventory shows it again, and the stop is sent then.
  if (engine_up_)
    out.commands.push_back(StopTask{task.record.id, task.grace, task.keeps_container});
}

void Reconciler::end(LocalSlot& local, const std::string& task_id, TaskState state, Now now,
                     ReconcileEffects& out) {
  const auto at = std::find_if(local.tasks.begin(), local.tasks.end(),
                               [&](const Task& task) { return task.record.id == task_id; });
  if (at == local.tasks.end()) return;
  Task task = std::move(*at);
  local.tasks.erase(at);
  index_.erase(task_id);
  if (!started(task)) {
    out.retract.push_back(task_id);
    std::erase_if(out.publish, [&](const TaskRecord& record) { return record.id == task_id; });
    return;
  }
  TaskRecord& record = task.record;
  record.state = state;
  record.desired = TaskState::kShutdown;
  record.since = now.wall;
  record.backing_off = record.moving = record.frozen = false;
  record.ask = 0;
  record.pid = 0;
  record.confirmations.clear();
  record.attachments.clear();
  if (state == TaskState::kShutdown) record.message = "shutdown";
  out.publish.push_back(record);
  say(record, std::string(to_string(state)), record.error, out);
  local.history.push_front(std::move(record));
  while (local.history.size() > kMaxHistory) {
    out.retract.push_back(local.history.back().id);
    local.history.pop_back();
  }
}

bool Reconciler::exited(LocalSlot& local, Task& task, int32_t exit_code, std::string error, Now now,
                        ReconcileEffects& out, bool interrupted) {
  task.record.exit_code = exit_code;
  task.record.error = std::move(error);
  const std::string id = task.record.id;
  if (task.record.desired != TaskState::kRunning) {
    end(local, id, TaskState::kShutdown, now, out);
    return true;
  }
  const bool success = task.record.error.empty();
  const ServiceDoc* service = service_of(task.record.slot);
  if (service && service->id != task.record.service_id) service = nullptr;
  const Duration ran = task.running_since == kNever ? Duration{} : now.mono - task.running_since;
  const RestartPolicy policy = service ? service->spec.restart : RestartPolicy{};
  const Duration wait = local.restarts.failed(policy, ran, rng_);
  const bool overlaps = task.overlaps;
  const bool cut_short = success && interrupted && policy.resumes;
  const bool again = !service || local.restarts.allowed(policy, success && !cut_short);
  set_failures(task.record, local.restarts.failures, policy, again);
  task.record.message = success ? "finished" : "failed";
  // What is found ended fell with its engine or its host, as far as one can tell. If it is the
  // task's own fault it fails again.
  if (listed_ && (!success || local.restarts.allowed(policy, true))) note_failure(local, task, now);
  TaskRecord before = task.record;
  before.state = success ? TaskState::kComplete : TaskState::kFailed;
  if (cut_short) before.state = TaskState::kShutdown;
  end(local, id, before.state, now, out);
  KeptTask kept = {.id = id, .service_id = before.service_id, .term = before.term};
  kept.for_good = !again;
  if (!again) {
    local.kept.push_back(std::move(kept));
    return false;
  }
  local.back_off(now.mono + wait, service);
  if (leaving_ || (service == nullptr && !paused(before.slot))) return true;
  if (!success && gives_up_wish(before, service, local.restarts.failures))
    refuse(before, local, kMaxBackOff, now.mono, out);
  else
    succeed(before, local, wait, overlaps, now);
  for (Task& next : local.tasks)
    if (next.after_success) next.after_interruption = interrupted;
  local.kept.push_back(std::move(kept));
  return false;
}

void Reconciler::start_failed(LocalSlot& local, Task& task, const TaskFailed& event, Now now,
                              ReconcileEffects& out) {
  const std::string id = task.record.id;
  task.record.error = event.error;
  if (task.record.desired != TaskState::kRunning)
    return end(local, id, TaskState::kShutdown, now, out);
  const bool rejected = event.phase <= TaskState::kReady;
  const ServiceDoc* service = service_of(task.record.slot);
  const RestartPolicy policy = service ? service->spec.restart : RestartPolicy{};
  // A failed pull backs off further, because registries limit requests.
  const Duration longest = !rejected || event.at_create ? kMaxStartBackOff : kMaxBackOff;
  const Duration wait = local.restarts.failed(policy, Duration{}, rng_, longest);
  ++local.restarts.start_failures;
  const bool overlaps = task.overlaps;
  const bool again = service == nullptr || local.restarts.allowed(policy, false);
  set_failures(task.record, local.restarts.failures, policy, again);
  task.record.message = rejected ? "preparing" : "starting";
  if (!event.no_room) note_failure(local, task, now);
  const TaskRecord before = task.record;
  end(local, id, rejected ? TaskState::kRejected : TaskState::kFailed, now, out);
  if (service && is_scheduled(service->spec)) return;  // its next run is the next attempt
  if (rejected && !event.at_create && !event.no_room && again &&
      resume_old_version(before, local, now))
    return;
  local.back_off(now.mono + wait, service);
  // A manual slot that was moved here would wait for its lost host again, were no copy left of it.
  const auto lost = [&](const TaskIndex::Entry& other) {
    return counts(other) && awaited(*service, peer_of(other));
  };
  const bool stays =
      service && again && std::ranges::any_of(situation_.tasks->of(before.slot), lost);
  if (!stays &&
      (event.no_room || local.refused || local.restarts.start_failures >= kMaxStartFailures))
    return refuse(before, local, longest, now.mono, out);
  if (leaving_ || service == nullptr) return;
  succeed(before, local, wait, overlaps, now);
}

// Healthy from now on.
void Reconciler::runs(LocalSlot& local, Task& task, Now now, ReconcileEffects& out) {
  if (task.running_since != kNever || !healthy(task.record)) return;
  task.running_since = now.mono;
  task.record.error.clear();
  task.record.failing_check = false;
  // Refused starts must not lengthen the wait after a later crash.
  local.restarts.failures -= std::min(local.restarts.failures, local.restarts.start_failures);
  local.restarts.start_failures = 0;
  clear_refusal(task.record.slot, local, out);
  say(task.record, "running", "term " + std::to_string(task.record.term), out);
}

void Reconciler::replace_unhealthy(const SlotKey& slot, LocalSlot& local, Now now,
                                   ReconcileEffects& out) {
  if (paused(slot) || !engine_up_ || !listed_ || leaving_) return;
  std::vector<std::pair<std::string, std::string>> sick;
  const ServiceDoc* service = service_of(slot);
  // The image's health check is for its server, and not for the command of a run.
  if (service != nullptr && is_scheduled(service->spec)) return;
  for (Task& task : local.tasks) {
    const bool updating = !task.record.failing_check && progress_deadline(task) != kNever;
    if (task.record.health == Health::kUnhealthy && task.running_since == kNever &&
        service != nullptr && may_start_slowly(service->spec, updating)) {
      task.record.health = Health::kStarting;
      task.record.failing_check = task.dirty = true;
      task.record.error = "its health check fails; it has until its progress deadline to pass";
      task.ready_since = std::min(task.ready_since, now.mono);
    }
    if (task.phase == TaskPhase::kRunning && task.record.desired == TaskState::kRunning &&
        task.record.health == Health::kUnhealthy)
      sick.emplace_back(task.record.id, kUnhealthyWords);
    else if (progress_deadline(task) <= now.mono)
      sick.emplace_back(task.record.id, kOverdueWords);
  }
  for (auto& [id, words] : sick) unhealthy(local, id, std::move(words), now, out);
}

// As Swarm does: stopped, and another takes its place.
void Reconciler::unhealthy(LocalSlot& local, const std::string& task_id, std::string words, Now now,
                           ReconcileEffects& out) {
  const Found found = find(task_id);
  if (found.task == nullptr) return;
  Task& task = *found.task;
  const ServiceDoc* service = service_of(task.record.slot);
  const Duration ran = task.running_since == kNever ? Duration{} : now.mono - task.running_since;
  const RestartPolicy policy = service ? service->spec.restart : RestartPolicy{};
  const Duration wait = local.restarts.failed(policy, ran, rng_);
  task.record.error = std::move(words);
  const bool again = service != nullptr && local.restarts.allowed(policy, false);
  set_failures(task.record, local.restarts.failures, policy, again);
  note_failure(local, task, now);
  const TaskRecord before = task.record;
  task.keeps_container = again && task.phase == TaskPhase::kRunning;
  stop(local, task_id, false, "unhealthy", now, out);
  local.back_off(now.mono + wait, service);
  if (!again) return;
  if (gives_up_wish(before, service, local.restarts.failures))
    return refuse(before, local, kMaxBackOff, now.mono, out);
  succeed(before, local, wait, false, now);
}

void Reconciler::on(const TaskProgress& event, Now now, ReconcileEffects& out) {
  const Found found = find(event.task_id);
  if (found.task == nullptr) {
    out.commands.push_back(StopTask{.task_id = event.task_id, .grace = kDefaultGrace});
    return;
  }
  Task& task = *found.task;
  const SlotKey slot = task.record.slot;
  if (!started(task) || task.phase == TaskPhase::kStopping) return;
  TaskRecord& record = task.record;
  if (record.state != event.state) record.since = now.wall;
  record.state = event.state;
  record.message = event.message;
  if (!event.warning.empty()) record.warning = event.warning;
  if (task.ready_since == kNever && event.state > TaskState::kPreparing)
    task.ready_since = now.mono;
  if (!event.container_id.empty()) record.container_id = event.container_id;
  if (event.pid != 0) record.pid = event.pid;
  record.health = event.health;
  if (!event.ports.empty()) record.ports = event.ports;
  if (!event.attachments.empty()) record.attachments = event.attachments;
  if (event.exclusive_volumes) task.record.exclusive_volumes = true;
  if (!event.anonymous_paths.empty()) record.anonymous_paths = event.anonymous_paths;
  if (!event.anonymous_names.empty()) record.anonymous_names = event.anonymous_names;
  if (!event.generic.empty()) record.generic = event.generic;
  task.dirty = true;
  if (record.state == TaskState::kRunning && task.phase == TaskPhase::kStarting)
    task.phase = TaskPhase::kRunning;
  runs(*found.local, task, now, out);
  look(slot, now, out);
}

void Reconciler::on(const TaskFailed& event, Now now, ReconcileEffects& out) {
  const Found found = find(event.task_id);
  if (found.task == nullptr || !started(*found.task)) return;
  const SlotKey slot = found.task->record.slot;
  start_failed(*found.local, *found.task, event, now, out);
  look(slot, now, out);
}

void Reconciler::on(const TaskExited& event, Now now, ReconcileEffects& out) {
  const Found found = find(event.task_id);
  if (found.task == nullptr || !started(*found.task)) {
    out.commands.push_back(RemoveTask{.task_id = event.task_id});
    return;
  }
  const SlotKey slot = found.task->record.slot;
  if (found.task->phase == TaskPhase::kStopping) return;  // TaskGone follows
  const bool remove = exited(*found.local, *found.task, event.exit_code,
                             exit_words(event.exit_code, event.out_of_memory, event.error), now,
                             out, event.signalled);
  const ServiceDoc* service = service_of(slot);
  if (!remove && event.exit_code == 0 && !event.signalled && service &&
      service->spec.restart.resumes && found.local->kept.back().for_good)
    out.commands.push_back(MarkCompleted{.task_id = event.task_id, .slot = slot});
  look(slot, now, out);
  // After the start of its successor, which does not wait for it.
  if (remove) out.commands.push_back(RemoveTask{.task_id = event.task_id});
}

void Reconciler::on(const TaskHealth& event, Now now, ReconcileEffects& out) {
  const Found found = find(event.task_id);
  if (found.task != nullptr && event.health == Health::kHealthy) found.task->excused = false;
  if (found.task == nullptr || found.task->record.health == event.health) return;
  const SlotKey slot = found.task->record.slot;
  found.task->record.health = event.health;
  found.task->dirty = true;
  runs(*found.local, *found.task, now, out);
  look(slot, now, out);
}

void Reconciler::on(const TaskKilled& event, Now, ReconcileEffects&) {
  if (const Found found = find(event.task_id); found.task != nullptr)
    found.task->grace_ends = Instant::min();
}

void Reconciler::on(const TaskGone& event, Now now, ReconcileEffects& out) {
  const Found found = find(event.task_id);
  if (found.task == nullptr || !started(*found.task)) return;
  Task& task = *found.task;
  const SlotKey slot = task.record.slot;
  if (task.record.desired != TaskState::kRunning) {
    task.record.exit_code = event.exit_code;
    const bool failed = !task.record.error.empty();
    if (task.keeps_container) {
      // The next agent would take an exit with 0 for a completion, and not restart the task.
      const ServiceDoc* service = service_of(slot);
      if (event.exit_code == 0 &&
          (service == nullptr || completes_on_success(service->spec.restart)))
        out.commands.push_back(RemoveTask{.task_id = event.task_id});
      else
        found.local->kept.push_back(
            {event.task_id, task.record.service_id, task.record.term, false});
    }
    end(*found.local, event.task_id, failed ? TaskState::kFailed : TaskState::kShutdown, now, out);
  } else {
    const int32_t code = event.exit_code != 0 ? event.exit_code : kExitKilled;
    exited(*found.local, task, code, exit_words(code, false, {}), now, out);
  }
  look(slot, now, out);
}

}  // namespace kith
