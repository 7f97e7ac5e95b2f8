// Slots of majority services: they start, and go on, only under a lease.

#include <algorithm>
#include <utility>

#include "engine/reconcile.h"
#include "lease/lease.h"

namespace kith {

bool Reconciler::LocalSlot::holds(Instant now) const {
  return !leased || (contact != Instant::min() && now < contact + kLeaseHold);
}

std::vector<LeaseWish> Reconciler::lease_wishes() const {
  const auto unguarded = [](const Task& task) { return started(task) && !task.guarded; };
  std::vector<LeaseWish> out;
  for (const auto& [slot, local] : slots_)
    if (local.leased && (local.asks_lease || !local.tasks.empty()))
      out.push_back({slot, local.contact, std::ranges::any_of(local.tasks, unguarded)});
  return out;
}

void Reconciler::renewed(const SlotKey& slot, Instant contact, Now now, ReconcileEffects& out) {
  const auto at = slots_.find(slot);
  if (at == slots_.end() || contact <= at->second.contact) return;
  LocalSlot& local = at->second;
  const bool held = local.holds(now.mono);
  local.contact = contact;
  next_.reset();
  for (const Task& task : local.tasks)
    if (task.guarded) out.commands.push_back(KeepTask{task.record.id, lease_end(contact)});
  if (held) return;
  touch();
  look(slot, now, out);
}

void Reconciler::lease_void(const SlotKey& slot) {
  const auto at = slots_.find(slot);
  if (at == slots_.end() || at->second.contact == Instant::min()) return;
  at->second.contact = Instant::min();
  touch();
}

void Reconciler::unguard(const SlotKey& slot, LocalSlot& local, ReconcileEffects& out) const {
  const ServiceDoc* service = local.leased ? service_of(slot) : nullptr;
  if (service == nullptr || needs_lease(*service)) return;
  local.contact = Instant::min();
  for (Task& task : local.tasks)
    if (task.record.service_id == service->id && std::exchange(task.guarded, false))
      out.commands.push_back(KeepTask{task.record.id, kNever});
}

Duration Reconciler::grace_left(const LocalSlot& local, Duration grace, Instant now) {
  if (local.holds(now)) return grace;  // it is renewed until the task has ended
  if (local.contact == Instant::min()) return Duration{};
  return std::clamp<Duration>(local.contact + kLeaseRun - kLeaseKill - now, Duration{}, grace);
}

}  // namespace kith
