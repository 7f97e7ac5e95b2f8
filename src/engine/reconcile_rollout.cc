// A slot's part in a rolling update.

#include <algorithm>
#include <utility>

#include "base/defects.h"
#include "engine/reconcile.h"

namespace kith {

const RolloutDoc* Reconciler::known_of(const ServiceDoc& service) const {
  return present_rollout(situation_.rollouts, service).get();
}

// Those with a copy of the global service, as far as this node sees.
std::set<NodeId> Reconciler::nodes_of(const ServiceDoc& service) const {
  std::set<NodeId> nodes = kith::nodes_of(
      service, *situation_.tasks,
      [&](const TaskIndex::Entry& entry) { return counts(entry) && !peer_of(entry).hidden; });
  // Keys sort by service first, so those of one service are neighbours.
  for (auto at = slots_.lower_bound({service.name, 0, {}});
       at != slots_.end() && at->first.service == service.name; ++at)
    for (const Task& task : at->second.tasks)
      if (holds_slot(task.record, service)) nodes.insert(task.record.slot.node);
  return nodes;
}

bool Reconciler::is_open(const ServiceDoc& service, const SlotKey& slot, LocalSlot& local,
                         Instant now) {
  if (!rolls(service)) return true;
  if (std::exchange(local.open_rollout, service.rollout) != service.rollout)
    local.open_since.reset();
  const RolloutDoc* known = known_of(service);
  std::set<NodeId> nodes = nodes_of(service);
  if (!slot.node.none()) nodes.insert(slot.node);
  if (!slot_open(service, known, slot, nodes)) {
    local.open_since.reset();
    return false;
  }
  if (!local.open_since) local.open_since = now;
  const bool waits = !in_first_batch(service, slot, nodes) &&
                     (known == nullptr || (!known->ended && !known->stable.contains(slot)));
  return !waits || now >= *local.open_since + rollout_config(service).delay;
}

// What failed in an earlier run of a job counts for nothing in the next.
void Reconciler::begin_run(const ServiceDoc& service, LocalSlot& local) {
  if (!is_job(service.spec)) return;
  if (std::exchange(local.open_rollout, service.rollout) == service.rollout) return;
  local.restarts = {};
  local.not_before = Instant::min();
}

// A rollout waits for each slot to be stable or to fail. It is not to wait, for minutes, because of
// failures that do not count in it: whoever began it may have mended their cause.
void Reconciler::end_stale_back_off(const SlotKey& slot, LocalSlot& local, Instant now) {
  if (now >= local.not_before || local.refused || paused(slot)) return;
  const ServiceDoc* service = service_of(slot);
  if (service == nullptr || !rolls(*service) || local.backed_off_in == service->rollout) return;
  const RolloutDoc* known = known_of(*service);
  const bool passed = known != nullptr && (known->ended || known->stable.contains(slot) ||
                                           known->failed.contains(slot));
  if (passed || !is_open(*service, slot, local, now)) return;
  local.not_before = Instant::min();
  local.restarts = {.attempts = local.restarts.attempts};
  for (Task& task : local.tasks)
    if (task.phase == TaskPhase::kBackingOff && task.record.generation == service->generation)
      task.due = now;
}

Generation Reconciler::wanted_of(const ServiceDoc& service, const SlotKey& slot, LocalSlot& local,
                                 Instant now) {
  return is_open(service, slot, local, now) ? service.generation : settled_generation(service);
}

Instant Reconciler::progress_deadline(const Task& task) const {
  const ServiceDoc* service = service_of(task.record.slot);
  const bool comes_up = task.ready_since != kNever && task.running_since == kNever &&
                        task.record.desired == TaskState::kRunning;
  if (!comes_up || service == nullptr || service->id != task.record.service_id) return kNever;
  const RolloutDoc* known = known_of(*service);
  const bool updating = rolls(*service) && task.record.generation == service->generation &&
                        (known == nullptr || !known->ended);
  if (!updating && !task.record.failing_check) return kNever;
  return task.ready_since + service->spec.progress_deadline;
}

// What ran through the monitor time has passed, whatever becomes of it later.
void Reconciler::note_failure(LocalSlot& local, const Task& task, Now now) {
  const ServiceDoc* service = service_of(task.record.slot);
  if (service == nullptr || service->id != task.record.service_id || !rolls(*service) ||
      task.record.generation != service->generation || task.record.stable)
    return;
  if (local.failed && local.failed->rollout == service->rollout) return;
  if (defective(Defect::kFailureUnnoted)) return;
  local.failed = RolloutNote{.slot = task.record.slot,
                             .rollout = service->rollout,
                             .failure = {now.wall, task.record.id, task.record.error}};
}

std::vector<RolloutNote> Reconciler::rollout_notes() const {
  std::vector<RolloutNote> notes;
  for (const auto& [slot, local] : slots_) {
    const ServiceDoc* service = service_of(slot);
    if (service == nullptr || !rolls(*service) || !wants(*service, slot)) continue;
    const auto current = [&](const TaskRecord& task) {
      return task.service_id == service->id && task.generation == service->generation;
    };
    const bool stable = std::any_of(local.tasks.begin(), local.tasks.end(), [&](const Task& task) {
      return task.record.stable && current(task.record) && healthy(task.record);
    });
    // What has done its work and is not started again has passed, too.
    const auto ended = [&](TaskState state) {
      return std::ranges::find_if(local.history, [&, state](const TaskRecord& task) {
        return current(task) && task.state == state &&
               std::ranges::any_of(local.kept, [&](const KeptTask& kept) {
                 return kept.id == task.id && kept.for_good;
               });
      });
    };
    const bool done = ended(TaskState::kComplete) != local.history.end();
    const auto broken = ended(TaskState::kFailed);
    if (stable || done)
      notes.push_back({.slot = slot, .rollout = service->rollout, .stable = true});
    else if (broken != local.history.end())  // and is not started again, by whatever name
      notes.push_back({.slot = slot,
                       .rollout = service->rollout,
                       .failure = {broken->since, broken->id, broken->error}});
    else if (local.failed && local.failed->rollout == service->rollout)
      notes.push_back(*local.failed);
  }
  return notes;
}

}  // namespace kith
