#include "projects/service_view.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "engine/plan.h"
#include "engine/rollout.h"
#include "snapshots/restore_plan.h"
#include "state/job.h"

namespace kith {
namespace {

constexpr int64_t kMinUpdateMs = 2000;

bool ended(TaskState state) {
  return state == TaskState::kComplete || state == TaskState::kShutdown ||
         state == TaskState::kFailed || state == TaskState::kRejected ||
         state == TaskState::kRemove || state == TaskState::kOrphaned;
}

/// As Swarm words it, and the failure's own words behind.
std::string failure_words(std::string_view what, const RolloutFailure& failure) {
  std::string words =
      std::string(what) + " due to failure or early termination of task " + failure.task;
  if (!failure.error.empty()) words += ": " + failure.error;
  return words;
}

}  // namespace

TaskState desired_state(const TaskRecord& task, const ServiceDoc* service) {
  if (service == nullptr) return TaskState::kRemove;
  if (is_job(service->spec)) {
    if (task.state == TaskState::kComplete) return TaskState::kComplete;
    if (task.desired != TaskState::kRunning) return task.desired;
    return task.generation == service->generation ? TaskState::kComplete : TaskState::kRemove;
  }
  if (service->spec.mode == ServiceMode::kReplicated && task.slot.index > service->spec.replicas)
    return TaskState::kRemove;
  return task.desired;
}

void mark_surplus(std::vector<TaskRecord>& tasks, bool moves) {
  const auto serves = [](const TaskRecord& task) {
    return task.desired == TaskState::kRunning && task.state == TaskState::kRunning &&
           (task.health == Health::kNone || task.health == Health::kHealthy);
  };
  std::set<std::tuple<std::string, SlotKey, Generation>> served;
  for (const TaskRecord& task : tasks)
    if (serves(task)) served.emplace(task.service_id, task.slot, task.generation);
  for (TaskRecord& task : tasks) {
    if (task.desired != TaskState::kRunning || serves(task) || (task.moving && !moves)) continue;
    if (served.contains({task.service_id, task.slot, task.generation}))
      task.desired = TaskState::kShutdown;
  }
}

void show_pending_updates(std::vector<TaskRecord>& tasks, std::span<const ServiceEntry> services) {
  std::map<std::string_view, Generation> wanted;
  for (const ServiceEntry& service : services)
    if (service.doc.spec.mode == ServiceMode::kGlobal)
      wanted[service.doc.id] = service.doc.generation;
  std::set<SlotKey> updated;
  for (const TaskRecord& task : tasks)
    if (const auto at = wanted.find(task.service_id);
        at != wanted.end() && at->second == task.generation && present(task))
      updated.insert(task.slot);
  for (TaskRecord& task : tasks) {
    const auto at = wanted.find(task.service_id);
    if (at == wanted.end() || !present(task) || updated.contains(task.slot)) continue;
    task.generation = at->second;
    task.state = TaskState::kPending;
    task.message = "waiting for its turn to update";
    task.error.clear();
  }
}

void hide_ruled_out(std::vector<TaskRecord>& tasks, std::span<const ServiceEntry> services,
                    std::span<const NodeEntry> nodes) {
  for (const ServiceEntry& service : services) {
    if (service.doc.spec.mode != ServiceMode::kGlobal) continue;
    for (const NodeEntry& node : nodes)
      if (!may_run_on(service.doc.spec, node.view) ||
          node.view.availability == Availability::kDrain)
        std::erase_if(tasks, [&](const TaskRecord& task) {
          return task.service_id == service.doc.id && task.node == node.view.id && !present(task);
        });
  }
}

std::span<const TaskRecord> tasks_of(const ServiceDoc& service, std::span<const TaskRecord> tasks) {
  const auto name = [](const TaskRecord& task) -> const std::string& { return task.slot.service; };
  const auto found = std::ranges::equal_range(tasks, service.name, {}, name);
  return {found.begin(), found.end()};
}

ServiceCounts count_tasks(const ServiceDoc& service, std::span<const TaskRecord> tasks) {
  ServiceCounts out;
  std::set<SlotKey> places;
  std::set<SlotKey> running;
  for (const TaskRecord& task : tasks_of(service, tasks)) {
    if (task.service_id != service.id) continue;
    const TaskState desired = desired_state(task, &service);
    const bool wanted = desired == TaskState::kRunning || desired == TaskState::kComplete;
    // A slot that moves runs twice for a moment, and is one all the same.
    if (task.state == TaskState::kRunning && wanted) running.insert(running.end(), task.slot);
    if (wanted && !ended(task.state)) places.insert(places.end(), task.slot);
    if (task.state == TaskState::kComplete) ++out.completed;
  }
  out.running = running.size();
  out.total = out.desired = is_global(service.spec) ? places.size() : service.spec.replicas;
  if (is_scheduled(service.spec)) out.total = out.desired = places.size();
  if (!is_job(service.spec)) return out;
  out.completed = completions(service);
  if (is_global(service.spec))
    out.total += out.completed;
  else
    out.desired = service.spec.max_concurrent;
  return out;
}

std::optional<SlotKey> unsettled_slot(const ServiceDoc& service,
                                      std::span<const TaskRecord> tasks) {
  const ServiceSpec& spec = service.spec;
  if (spec.mode != ServiceMode::kReplicated || spec.failover != Failover::kEager ||
      is_scheduled(spec))
    return {};
  std::map<uint32_t, bool> settled;
  bool serves = false;
  for (const TaskRecord& task : tasks_of(service, tasks)) {
    if (task.service_id != service.id || !present(task)) continue;
    const auto [at, alone] = settled.try_emplace(task.slot.index);
    at->second = alone && healthy(task) && task.generation == service.generation;
    serves = serves || healthy(task);
  }
  if (!serves) return {};
  for (uint32_t index = 1; index <= spec.replicas; ++index)
    if (!settled[index]) return SlotKey{service.name, index, {}};
  return {};
}

std::optional<UpdateReport> update_report(const ServiceEntry& service,
                                          std::span<const TaskRecord> tasks, WallTime now) {
  using enum RolloutState;
  const ServiceDoc& doc = service.doc;
  const RolloutDoc* known = service.rollout.get();
  std::set<NodeId> nodes;
  for (const TaskRecord& task : tasks_of(doc, tasks))
    if (holds_slot(task, doc)) nodes.insert(task.slot.node);
  RolloutState state = rollout_state(doc, known, nodes);
  if (state == kNone) return {};
  static const RolloutDoc kUnknown;
  const RolloutDoc& rollout = known == nullptr ? kUnknown : *known;
  const bool automatic = doc.rollout.step != 0 && doc.rolled_back;
  UpdateReport out;
  out.started = automatic && !rollout.cause.none() ? rollout.cause.at : doc.rollout.stamp.wall();
  const int64_t age_ms = now.ms - out.started.ms;
  const bool begins = age_ms >= 0 && age_ms < kMinUpdateMs;
  if (begins && state == kCompleted) state = kUpdating;
  if (begins && state == kRollbackCompleted) state = kRollbackStarted;
  out.state = to_string(state);
  if (state == kUpdating) out.message = "update in progress";
  if (state == kPaused) out.message = failure_words("update paused", rollout.failure);
  if (state == kRollbackPaused) out.message = failure_words("rollback paused", rollout.failure);
  if (state == kRollbackStarted)
    out.message = automatic ? failure_words("update rolled back", rollout.cause)
                            : "manually requested rollback";
  if (state == kCompleted || state == kRollbackCompleted) {
    out.message = state == kCompleted ? "update completed" : "rollback completed";
    out.completed = std::max(out.started, rollout.last);
  }
  return out;
}

}  // namespace kith
