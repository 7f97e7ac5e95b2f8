// The engine comes and goes; what it runs is adopted.

#include <algorithm>
#include <tuple>
#include <utility>

#include "engine/reconcile.h"

namespace kith {
namespace {

bool finished_for_good(const TaskRecord& task) {
  return task.state == TaskState::kComplete || task.state == TaskState::kFailed;
}

TaskRecord record_of(const ContainerInfo& container, const NodeId& node) {
  TaskRecord record;
  record.id = container.task_id;
  record.slot = container.slot;
  record.service_id = container.service_id;
  record.generation = container.generation;
  record.term = container.term;
  record.node = node;
  record.image = container.image;
  record.container_id = container.container_id;
  record.created = container.created;
  record.since = container.started;
  record.moved = TaskMove::parse(container.moved);
  return record;
}

}  // namespace

void Reconciler::on(const EngineUp&, Now, ReconcileEffects& out) {
  engine_up_ = true;
  engine_awaited_until_ = kNever;
  listed_ = false;
  out.commands.emplace_back(std::in_place_type<ListTasks>);
}

bool Reconciler::awaits_engine(const TaskRecord& task, Instant now) const {
  const ServiceDoc* const service = service_of(task.slot);
  if (service == nullptr) return false;
  if (service->spec.failover == Failover::kManual) return true;
  return service->spec.failover == Failover::kEager && !is_job(service->spec) &&
         task.exclusive_volumes && now < engine_awaited_until_;
}

void Reconciler::on(const EngineDown& event, Now now, ReconcileEffects& out) {
  if (std::exchange(engine_up_, false)) engine_awaited_until_ = now.mono + kEngineWait;
  listed_ = false;
  std::vector<std::string> lost;
  for (const auto& [id, slot] : index_)
    if (std::find(event.running.begin(), event.running.end(), id) == event.running.end())
      lost.push_back(id);
  for (const std::string& id : lost) {
    const Found found = find(id);
    if (found.task == nullptr) continue;
    const bool stopping = found.task->record.desired != TaskState::kRunning;
    if (!stopping) found.task->record.error = "engine unreachable: " + event.reason;
    const bool stays = !stopping && awaits_engine(found.task->record, now.mono);
    if (stays && !started(*found.task)) continue;
    const TaskRecord before = found.task->record;
    end(*found.local, id, stopping ? TaskState::kShutdown : TaskState::kOrphaned, now, out);
    if (stays) succeed(before, *found.local, {}, false, now);
  }
  look_at_all(now, out);
}

void Reconciler::on(const Inventory& event, Now now, ReconcileEffects& out) {
  std::vector<const ContainerInfo*> order;
  for (const ContainerInfo& container : event.containers) order.push_back(&container);
  // What runs comes first, and the newest first, so that what is left over is known as such.
  const auto runs_now = [](const ContainerInfo* c) {
    return c->status == ContainerStatus::kRunning || c->status == ContainerStatus::kPaused;
  };
  std::sort(order.begin(), order.end(), [&](const auto* a, const auto* b) {
    if (runs_now(a) != runs_now(b)) return runs_now(a);
    return a->term != b->term ? a->term > b->term : a->task_id < b->task_id;
  });
  for (const ContainerInfo* container : order) adopt(*container, now, out);

  std::vector<std::string> vanished;
  for (const auto& [id, slot] : index_) {
    const bool seen = std::any_of(order.begin(), order.end(),
                                  [&](const ContainerInfo* c) { return c->task_id == id; });
    if (!seen) vanished.push_back(id);
  }
  for (const std::string& id : vanished) {
    const Found found = find(id);
    if (found.task == nullptr || !started(*found.task)) continue;
    if (found.task->phase == TaskPhase::kStarting) continue;  // its container is still to come
    exited(*found.local, *found.task, kExitKilled, "task: the container is gone", now, out);
  }
  listed_ = announced_ = true;
  look_at_all(now, out);
}

void Reconciler::adopt(const ContainerInfo& container, Now now, ReconcileEffects& out) {
  const Found found = find(container.task_id);
  if (found.task != nullptr)
    meet_again(container, now, out);
  else
    adopt_unknown(container, now, out);
}

void Reconciler::meet_again(const ContainerInfo& container, Now now, ReconcileEffects& out) {
  const Found found = find(container.task_id);
  Task& task = *found.task;
  task.grace = container.grace.value_or(task.grace);
  if (task.phase == TaskPhase::kStopping) return send_stop(task, out);
  if (task.phase == TaskPhase::kStarting && container.status == ContainerStatus::kCreated) return;
  task.record.container_id = container.container_id;
  task.record.pid = container.pid;
  task.record.exclusive_volumes = any_exclusive(container.volumes);
  task.record.anonymous_paths = exclusive_paths(container.volumes);
  task.record.anonymous_names = copyable_names(container.volumes);
  if (!container.attachments.empty()) task.record.attachments = container.attachments;
  task.dirty = true;
  if (container.status == ContainerStatus::kExited) {
    const std::string words = exit_words(container.exit_code, false, {});
    if (exited(*found.local, task, container.exit_code, words, now, out,
               !container.marked_completed))
      out.commands.push_back(RemoveTask{.task_id = container.task_id});
    return;
  }
  if (task.phase == TaskPhase::kStarting) {
    task.phase = TaskPhase::kRunning;
    task.record.state = TaskState::kRunning;
  }
  task.record.health = container.health;
  runs(*found.local, task, now, out);
}

void Reconciler::attached(const std::string& task_id, const std::vector<Attachment>& attachments) {
  Task* const task = find(task_id).task;
  if (task == nullptr || attachments.size() < task->record.attachments.size() ||
      attachments == task->record.attachments)
    return;
  touch();
  task->record.attachments = attachments;
  task->dirty = true;
}

// What was to follow a copy that was lost with the engine, and is back.
void Reconciler::end_waiting(LocalSlot& local, Now now, ReconcileEffects& out) {
  std::vector<std::string> waiting;
  for (const Task& task : local.tasks)
    if (!started(task)) waiting.push_back(task.record.id);
  for (const std::string& id : waiting) end(local, id, TaskState::kShutdown, now, out);
}

void Reconciler::adopt_unknown(const ContainerInfo& container, Now now, ReconcileEffects& out) {
  const bool exit = container.status == ContainerStatus::kExited;
  LocalSlot& local = slots_[container.slot];
  if (exit && std::ranges::count(local.kept, container.task_id, &KeptTask::id) != 0) return;
  const auto known =
      std::find_if(local.history.begin(), local.history.end(),
                   [&](const TaskRecord& task) { return task.id == container.task_id; });
  if (known != local.history.end()) {
    if (exit && finished_for_good(*known)) {
      out.commands.push_back(RemoveTask{.task_id = container.task_id});
      return;
    }
    // Lost from sight for a while, and runs on. One that never ran stays: its term is taken.
    if (!exit && container.status != ContainerStatus::kCreated) {
      const bool orphaned = known->state == TaskState::kOrphaned;
      local.history.erase(known);
      if (orphaned) end_waiting(local, now, out);
    }
  }
  const bool newer = std::any_of(local.history.begin(), local.history.end(),
                                 [&](const TaskRecord& t) { return t.term >= container.term; });
  if (container.status == ContainerStatus::kCreated ||
      (exit && (newer || !local.tasks.empty() || index_.size() >= kMaxLocalTasks))) {
    if (!unreadable(container.slot) && !(exit && adopt_log(container, local, out)))
      out.commands.push_back(RemoveTask{.task_id = container.task_id});
    return;
  }
  Task task;
  TaskRecord& record = task.record = record_of(container, self_);
  record.state = TaskState::kRunning;
  record.message = "started";
  record.pid = container.pid;
  record.health = container.health;
  if (!exit) record.held_since = container.created;
  record.ports = container.ports;
  record.attachments = container.attachments;
  record.generic = container.generic;
  task.phase = TaskPhase::kRunning;
  task.ready_since = now.mono;
  task.record.exclusive_volumes = any_exclusive(container.volumes);
  task.record.anonymous_paths = exclusive_paths(container.volumes);
  task.record.anonymous_names = copyable_names(container.volumes);
  if (const ServiceDoc* service = service_of(container.slot)) {
    task.monitor = rollout_config(*service).monitor;
    if (service->id == container.service_id) task.grace = service->spec.stop_grace;
  }
  task.grace = container.grace.value_or(task.grace);
  if (container.run_until != kNever) {
    local.leased = task.guarded = true;
    local.until = std::max(local.until, container.run_until);
    local.freezes = container.freezes;
  }
  // Somebody started it again by hand.
  std::erase_if(local.kept, [&](const KeptTask& kept) { return kept.id == record.id; });
  index_[record.id] = record.slot;
  Task& adopted = local.tasks.emplace_back(std::move(task));
  say(adopted.record, "adopted", "term " + std::to_string(container.term), out);
  if (exit) {
    const std::string words = exit_words(container.exit_code, false, {});
    if (exited(local, adopted, container.exit_code, words, now, out, !container.marked_completed))
      out.commands.push_back(RemoveTask{.task_id = container.task_id});
    return;
  }
  runs(local, adopted, now, out);
}

bool Reconciler::adopt_log(const ContainerInfo& container, LocalSlot& local,
                           ReconcileEffects& out) {
  const auto known = std::ranges::find(local.history, container.task_id, &TaskRecord::id);
  if (known != local.history.end()) {
    if (known->state != TaskState::kOrphaned) return false;  // its removal was asked for
  } else {
    const auto newer = [&](const TaskRecord& task) { return task.term > container.term; };
    const bool outlived = std::ranges::any_of(local.tasks, newer, &Task::record) ||
                          std::ranges::any_of(local.history, newer);
    if (!outlived || local.history.size() >= kMaxHistory) return false;
    // Logs are found by the records of their tasks, which an agent's restart has withdrawn.
    TaskRecord record = record_of(container, self_);
    record.desired = record.state = TaskState::kShutdown;
    record.message = "shutdown";
    record.exit_code = container.exit_code;
    record.error = exit_words(container.exit_code, false, {});
    const ServiceDoc* service = service_of(container.slot);
    if (!record.error.empty()) {
      record.state = TaskState::kFailed;
      record.message = "failed";
    } else if (service &&
               (is_scheduled(service->spec)
                    ? container.marked_completed
                    : is_job(service->spec) && service->generation != record.generation)) {
      record.state = TaskState::kComplete;  // an earlier run, which decides nothing any more
      record.message = "finished";
    }
    out.publish.push_back(record);
    local.history.push_back(std::move(record));
  }
  local.kept.push_back({container.task_id, container.service_id, container.term, false});
  return true;
}

void Reconciler::make_room_for_log(ReconcileEffects& out) {
  size_t count = 0;
  LocalSlot* holder = nullptr;
  uint64_t oldest = 0;
  for (auto& [slot, local] : slots_)
    for (const KeptTask& kept : local.kept)
      if (kept.log_number != 0 && (count++ == 0 || kept.log_number < oldest)) {
        holder = &local;
        oldest = kept.log_number;
      }
  if (count < kMaxLogsPerHost) return;
  const auto at = std::ranges::find(holder->kept, oldest, &KeptTask::log_number);
  out.commands.push_back(RemoveTask{.task_id = at->id});
  holder->kept.erase(at);
}

// Ended containers stay only while the slot has a task here, or has ended here for good. Otherwise
// the next agent would find one of them, and restart the slot on a host that it has left.
void Reconciler::remove_outlived(const SlotKey& slot, LocalSlot& local, ReconcileEffects& out) {
  if (local.kept.empty() || !engine_up_ || !listed_ || (unreadable(slot) && !leaving_)) return;
  const ServiceDoc* service = service_of(slot);
  const auto remove_if = [&](const auto& useless) {
    std::erase_if(local.kept, [&](const KeptTask& kept) {
      if (!useless(kept)) return false;
      out.commands.push_back(RemoveTask{.task_id = kept.id});
      return true;
    });
  };
  std::ranges::sort(local.kept, {}, [](const KeptTask& one) { return std::tie(one.term, one.id); });
  const KeptTask& last = local.kept.back();
  const bool stays = !local.tasks.empty() || (last.for_good && last.log_number == 0);
  Term newest = last.term;
  for (const Task& task : local.tasks)
    if (started(task) && task.phase != TaskPhase::kStarting)
      newest = std::max(newest, task.record.term);

  const auto is_log = [&](const KeptTask& kept) { return kept.term < newest; };
  remove_if([&](const KeptTask& kept) {
    const bool of_another = service && service->id != kept.service_id && !paused(slot);
    const bool listed = std::ranges::count(local.history, kept.id, &TaskRecord::id) != 0;
    return !stays || of_another || leaving_ || (is_log(kept) && !listed);
  });
  auto logs = static_cast<size_t>(std::ranges::count_if(local.kept, is_log));
  remove_if([&](const KeptTask& kept) { return is_log(kept) && logs-- > kMaxLogsPerSlot; });
  const auto unnumbered = [&](const KeptTask& kept) {
    return is_log(kept) && kept.log_number == 0;
  };
  while (std::ranges::any_of(local.kept, unnumbered)) {
    make_room_for_log(out);
    std::ranges::find_if(local.kept, unnumbered)->log_number = ++last_log_;
  }
}

}  // namespace kith
