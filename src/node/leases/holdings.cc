#include "node/leases/holdings.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "engine/plan.h"
#include "node/store/replica.h"
#include "node/store/work.h"

namespace kith {

uint64_t Holdings::group_of(const SlotKey& slot) const {
  const auto service = ctx_.catalog.services().find(slot.service);
  if (service != ctx_.catalog.services().end() && needs_lease(*service->second))
    return service->second->voters;
  // What still runs of a service that is no more keeps its lease until it has ended.
  if (const auto before = group_by_slot_.find(slot); before != group_by_slot_.end())
    return before->second;
  const Document* unreadable = ctx_.store.docs().find(service_key(slot.service));
  return unreadable == nullptr ? 0 : voter_group_of(unreadable->body);
}

/// The lease of a member that does not run is free, although the others may still write.
void Holdings::add_members(const CopySet& set, LeaseGroup& unit) const {
  const auto runs_apart = [&](const TaskIndex::Entry& task) {
    const NodeId& node = task.record->node;
    return present(*task.record) && node != set.owner() && !ctx_.work.hidden(node);
  };
  for (const SlotKey& member : set.members) {
    const auto at = ctx_.catalog.services().find(member.service);
    if (at == ctx_.catalog.services().end()) continue;
    const ServiceDoc& service = *at->second;
    if (!needs_lease(service) || !groups_.contains(service.voters)) continue;
    const uint32_t last = member.index != 0 ? member.index : std::max(service.spec.replicas, 1U);
    for (SlotKey slot{member.service, std::max(member.index, 1U), {}}; slot.index <= last;
         ++slot.index)
      if (std::ranges::count(unit.slots, slot, &Slot::key) == 0 &&
          std::ranges::none_of(ctx_.catalog.tasks_by_slot()->of(slot), runs_apart))
        unit.slots.push_back({slot, service.voters, {}, false});
  }
}

Holdings::Wants Holdings::plan(const std::vector<LeaseWish>& wishes, const LeaseFacts& facts,
                               bool longest) {
  const std::map<SlotKey, LeaseGroup> before = std::exchange(units_, {});
  std::map<SlotKey, uint64_t> groups;
  std::map<SlotKey, const CopySet*> sets;
  for (const LeaseWish& wish : wishes) {
    const uint64_t group = group_of(wish.slot);
    if (!groups_.contains(group)) continue;
    groups[wish.slot] = group;
    // What other voters have granted does not count, nor does a lease that was given back.
    const auto known = group_by_slot_.find(wish.slot);
    const bool counts = wish.occupied && (known == group_by_slot_.end() || known->second == group);
    const CopySet* set = ctx_.work.storage().copy_set_of(wish.slot);
    const SlotKey name = set == nullptr ? wish.slot : set->slot();
    if (set != nullptr) sets[name] = set;
    units_[name].slots.push_back(
        {wish.slot, group, {counts ? wish.until : Instant::min(), wish.occupied}});
  }
  group_by_slot_ = std::move(groups);

  for (const auto& [name, set] : sets) {
    LeaseGroup& unit = units_.at(name);
    unit.kind = choose_lease(ctx_, *set, groups_.at(unit.slots.front().group).list(), facts).kind;
    if (longest) unit.kind.length = kLeaseTime;
    unit.takes_over = set->phase == CopySet::Phase::kAwaitingLease && set->heir == ctx_.self();
    // An heir believes an announcement only if the lease of each member has it.
    const bool announces = std::ranges::any_of(
        unit.slots, [&](const Slot& slot) { return announcing_.contains(slot.key); });
    if (unit.takes_over || (announces && set->alone != ctx_.self())) add_members(*set, unit);
    // The watchdog then ends what Docker cannot stop. The lease is kept until that has happened.
    if (set->phase == CopySet::Phase::kFencing)
      unit.ends = std::min(ctx_.now.mono + kLeaseRun,
                           before.contains(name) ? before.at(name).ends : kNever);
    // Killed processes may wait for a hung disk for ever. They cannot reach shared storage.
    else if (set->unfit.contains(ctx_.self()) && set->host != ctx_.self() && unit.kind.freezes)
      std::erase_if(unit.slots, [](const Slot& slot) { return slot.want.until == Instant::min(); });
    if (set->alone != ctx_.self()) continue;
    // It asks like a newcomer, since a renewal would claim that nobody else has had the lease.
    unit.kind.length = kLeaseTime;
    unit.waiver = Instant::min();
    for (Slot& slot : unit.slots)
      unit.waiver = std::max(*unit.waiver, std::exchange(slot.want, {}).until);
  }
  Wants out;
  for (const auto& [name, unit] : units_)
    for (const Slot& slot : unit.slots)
      out[slot.group][slot.hash] = {slot.want.until, slot.want.occupied, unit.kind};
  for (const auto& [key, slot] : announcing_) out[slot.group].try_emplace(slot.hash, slot.want);
  return out;
}

std::map<uint64_t, LeaseAnnouncement> Holdings::announce(const Announcer::Senders& senders) {
  std::erase_if(announcing_, [&](const auto& one) { return !senders.contains(one.first); });
  for (const auto& [name, unit] : units_)
    for (const Slot& slot : unit.slots)
      if (senders.contains(slot.key))
        announcing_.try_emplace(slot.key,
                                Slot{slot.key, slot.group, {Instant::min(), false, unit.kind}});
  std::map<uint64_t, LeaseAnnouncement> out;
  // Each counts only for the lease whose renewals can withdraw it.
  for (const auto& [key, slot] : announcing_)
    for (const uint64_t sender : senders.at(key))
      out[slot.group].push_back(hash_combine(slot.hash, sender));
  return out;
}

bool Holdings::was_synchronous(const CopySet& set, uint64_t sender) const {
  const auto unit = units_.find(set.slot());
  if (unit == units_.end()) return false;
  // A member may have run in a later term of its own lease than the one that had the entry.
  const std::vector<Slot>& slots = unit->second.slots;
  return std::ranges::any_of(slots, [&](const Slot& carrier) {
    return std::ranges::all_of(slots, [&](const Slot& slot) {
      return groups_.at(slot.group).inherits(slot.hash, hash_combine(carrier.hash, sender));
    });
  });
}

const Leases* Holdings::leases_of(const SlotKey& slot) const {
  if (const auto at = announcing_.find(slot); at != announcing_.end())
    return &groups_.at(at->second.group);
  const auto at = group_by_slot_.find(slot);
  return at == group_by_slot_.end() ? nullptr : &groups_.at(at->second);
}

Instant Holdings::common_deadline(const LeaseGroup& unit) const {
  Instant until = ctx_.now.mono < unit.ends ? unit.ends : Instant::min();
  for (const Slot& slot : unit.slots)
    if (unit.takes_over || (slot.want.occupied && unit.kind.freezes))
      until = std::min(until, groups_.at(slot.group).until(slot.hash));
  return until;
}

Instant Holdings::least_granted(const LeaseGroup& unit) const {
  Instant until = kNever;
  for (const Slot& slot : unit.slots)
    until = std::min(until, groups_.at(slot.group).until(slot.hash));
  return until;
}

bool Holdings::waived(const CopySet& set) const {
  const auto unit = units_.find(set.slot());
  return unit != units_.end() && unit->second.waiver > least_granted(unit->second);
}

std::vector<LocalTasks::Lease> Holdings::deadlines() {
  std::vector<LocalTasks::Lease> out;
  for (auto& [name, unit] : units_) {
    if (unit.waiver && unit.ends == kNever) {
      const Instant longest = ctx_.now.mono + kLeaseRun;
      unit.waiver = std::max(*unit.waiver, least_granted(unit));
      if (unit.waiver < longest - renewal_interval(kLeaseTime) - kLeaseStall) unit.waiver = longest;
      for (const Slot& slot : unit.slots)
        out.push_back({slot.key, *unit.waiver, unit.kind.freezes});
      continue;
    }
    const Instant common = common_deadline(unit);
    for (const Slot& slot : unit.slots)
      if (slot.wished)
        out.push_back({slot.key, std::min(common, groups_.at(slot.group).until(slot.hash)),
                       unit.kind.freezes});
  }
  return out;
}

bool Holdings::freezes_before(Instant when) const {
  return std::ranges::any_of(units_, [&](const auto& item) {
    const Instant until = common_deadline(item.second);
    return item.second.kind.freezes && ctx_.now.mono < until && until < when;
  });
}

}  // namespace kith
