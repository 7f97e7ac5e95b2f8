// Slots of majority services: they start, and go on, only under a lease.

#include <algorithm>
#include <utility>

#include "engine/reconcile.h"
#include "lease/lease.h"
#include "state/unit_service.h"

namespace kith {
namespace {

/// Docker's verdict on a probe that a freeze has failed comes within this time after the thaw.
constexpr Duration kLateVerdict = std::chrono::seconds(10);

}  // namespace

Instant Reconciler::LocalSlot::holds_until() const {
  return freezes || until == Instant::min() ? until : until - kLeaseStop;
}

bool Reconciler::LocalSlot::holds(Instant now) const {
  return !leased || now < holds_until();
}

std::vector<LeaseWish> Reconciler::lease_wishes() const {
  const auto unguarded = [](const Task& task) { return started(task) && !task.guarded; };
  std::vector<LeaseWish> out;
  for (const auto& [slot, local] : slots_)
    if (local.leased && (local.asks_lease || !local.tasks.empty()))
      out.push_back({slot, local.until, std::ranges::any_of(local.tasks, unguarded),
                     std::ranges::any_of(local.tasks, &Task::guarded)});
  return out;
}

void Reconciler::renewed(const SlotKey& slot, Instant until, bool freezes, Now now,
                         ReconcileEffects& out) {
  const auto at = slots_.find(slot);
  if (at == slots_.end() || until == Instant::min()) return;
  LocalSlot& local = at->second;
  // Short renewals do not move the deadline of a long grant, whose stop would come first.
  if (until <= local.until && (local.freezes || !freezes)) return;
  until = std::max(until, local.until);
  const bool held = local.holds(now.mono);
  local.until = until;
  // It goes on freezing until the lease is long enough for a stop.
  local.freezes = freezes || (local.freezes && until <= now.mono + kLeaseStop);
  next_.reset();
  for (const Task& task : local.tasks)
    if (task.guarded && !task.fenced)
      out.commands.push_back(KeepTask{task.record.id, until, local.freezes});
  if (held) return;
  touch();
  look(slot, now, out);
}

void Reconciler::lease_void(const SlotKey& slot, Now now, ReconcileEffects& out) {
  const auto at = slots_.find(slot);
  if (at == slots_.end() || at->second.until == Instant::min()) return;
  at->second.until = Instant::min();
  touch();
  look(slot, now, out);
}

void Reconciler::unguard(const SlotKey& slot, LocalSlot& local, Instant now,
                         ReconcileEffects& out) const {
  const ServiceDoc* service = local.leased ? service_of(slot) : nullptr;
  if (service == nullptr || needs_lease(*service)) return;
  for (Task& task : local.tasks)
    if (task.record.service_id == service->id && now < local.until &&
        std::exchange(task.guarded, false))
      out.commands.push_back(KeepTask{task.record.id, kNever});
  if (std::ranges::none_of(local.tasks, &Task::guarded)) local.until = Instant::min();
}

void Reconciler::guard_in_place(const SlotKey& slot, LocalSlot& local, Instant now,
                                ReconcileEffects& out) const {
  const ServiceDoc* service = local.leased && local.holds(now) ? service_of(slot) : nullptr;
  if (service == nullptr || !needs_lease(*service) ||
      (!is_unit(service->spec) && !service->shared_writer))
    return;
  for (Task& task : local.tasks)
    if (task.record.service_id == service->id && task.phase == TaskPhase::kRunning &&
        !std::exchange(task.guarded, true))
      out.commands.push_back(KeepTask{task.record.id, local.until, local.freezes});
}

void Reconciler::follow_fence(LocalSlot& local, Now now, ReconcileEffects& out) {
  const bool lapsed = now.mono >= local.until;
  const bool may_thaw = local.leased && local.freezes && local.until != Instant::min();
  for (Task& task : local.tasks) {
    if (task.guarded && !task.fenced) {
      const bool frozen = lapsed && may_thaw && task.phase == TaskPhase::kRunning;
      const bool changed = std::exchange(task.record.frozen, frozen) != frozen;
      task.dirty = task.dirty || changed;
      task.fenced = lapsed && !frozen;
      if (task.fenced) {
        out.commands.push_back(KeepTask{task.record.id, Instant::min()});
      } else if (changed && frozen) {
        task.record.message = "frozen";
        say(task.record, "frozen", "is frozen, because its lease was not renewed in time", out);
      } else if (changed) {
        task.thawed_at = now.mono;
        task.record.message = "started";
        say(task.record, "thawed", "continues, since no other host has had its lease", out);
        runs(local, task, now, out);
      }
    }
    excuse_health(task, now.mono);
  }
}

/// Probes fail in a frozen container. Docker reports the next one that passes, and none that fails.
void Reconciler::excuse_health(Task& task, Instant now) const {
  TaskRecord& record = task.record;
  if (now >= excused_until(task)) {
    task.excused = false;
    record.health = Health::kUnhealthy;
    task.dirty = true;
  } else if (record.health == Health::kUnhealthy &&
             (record.frozen || task.excused || now < task.thawed_at + kLateVerdict)) {
    task.excused = task.dirty = true;
    record.health = task.running_since == kNever ? Health::kStarting : Health::kHealthy;
  }
}

Instant Reconciler::excused_until(const Task& task) const {
  const ServiceDoc* service =
      task.excused && !task.record.frozen ? service_of(task.record.slot) : nullptr;
  return service == nullptr
             ? kNever
             : task.thawed_at + std::max(service->spec.progress_deadline, kLateVerdict);
}

Duration Reconciler::grace_left(const LocalSlot& local, Duration grace, Instant now) {
  if (local.holds(now)) return grace;  // it is renewed until the task has ended
  if (local.until == Instant::min()) return Duration{};
  return std::clamp<Duration>(local.until - kLeaseKill - now, Duration{}, grace);
}

}  // namespace kith
