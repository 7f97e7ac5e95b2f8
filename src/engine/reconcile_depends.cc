// A task starts after the services that it depends on, or after a bounded wait for them.

#include <algorithm>
#include <utility>

#include "engine/reconcile.h"

namespace kith {

Reconciler::Readiness Reconciler::readiness(const Dependency& dependency) const {
  const SlotKey first{dependency.service, 0, {}};
  const ServiceDoc* service = service_of(first);
  if (service == nullptr || is_scheduled(service->spec) ||
      (!is_global(service->spec) && service->spec.replicas == 0))
    return Readiness::kReady;
  bool serves = false;
  bool coming = false;
  // A job's record outlives its tasks' records.
  bool done =
      service->run && !(service->run->stable.indexes.empty() && service->run->stable.nodes.empty());
  const auto consider = [&](const TaskRecord& task, bool reachable) {
    if (task.service_id != service->id) return;
    done |= task.state == TaskState::kComplete && task.generation == service->generation &&
            service->spec.restart.condition != RestartCondition::kAny;
    if (!reachable || !present(task)) return;
    coming |= task.failures < kMaxStartFailures;
    if (dependency.until == Dependency::Until::kStarted)
      serves |= task.state == TaskState::kRunning;
    if (dependency.until == Dependency::Until::kHealthy) serves |= healthy(task);
  };
  situation_.tasks->each_of(dependency.service, [&](const TaskIndex::Entry& entry) {
    const PeerCopy peer = peer_of(entry);
    consider(*entry.record, !peer.hidden && !peer.suspect);
  });
  for (auto at = slots_.lower_bound(first);
       at != slots_.end() && at->first.service == dependency.service; ++at)
    for (const Task& task : at->second.tasks) consider(task.record, true);
  if (serves || (done && !coming)) return Readiness::kReady;
  return coming ? Readiness::kComing : Readiness::kMissing;
}

// The wait counts from when a dependency was lost, so one that stays down delays no later restart.
bool Reconciler::await_dependencies(const SlotKey& slot, LocalSlot& local, Instant now) {
  const Instant since = std::min(std::exchange(local.unready_since, kNever), now);
  local.held_until = kNever;
  const ServiceDoc* service = service_of(slot);
  if (service == nullptr || local.tasks.empty()) return false;
  for (const Dependency& dependency : service->spec.dependencies) {
    const Readiness state = readiness(dependency);
    if (state == Readiness::kReady) continue;
    local.unready_since = since;
    Duration limit = service->spec.progress_deadline;
    if (state == Readiness::kMissing) limit = std::min(limit, config_.missing_dependency);
    if (now >= since + limit) continue;
    local.held_until = since + limit;
    const std::string message = "waiting for " + dependency.service + " (depends_on)";
    for (Task& task : local.tasks)
      if (task.phase == TaskPhase::kWaiting &&
          std::exchange(task.record.message, message) != message)
        task.dirty = true;
    return true;
  }
  return false;
}

}  // namespace kith
