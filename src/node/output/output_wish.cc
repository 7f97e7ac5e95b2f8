#include "node/output/output_wish.h"

#include <algorithm>
#include <ranges>
#include <tuple>

#include "engine/plan.h"
#include "failover/next_step.h"
#include "node/store/work.h"
#include "overlay/plan/address_plan.h"
#include "state/sync_choice.h"

namespace kith {
namespace {

/// A standby whose last round is older than two intervals and this has missed one.
constexpr Duration kRoundSlack = std::chrono::seconds(5);
/// For this long after a slow round, replies wait for a standby only if no other is faster.
constexpr Duration kSlowStandby = std::chrono::minutes(1);

/// One project's `--no-sync` decides for all that share its data.
SyncChoice choice_for(const CopySet& set, const std::set<std::string>& projects) {
  SyncChoice out = SyncChoice::kAuto;
  for (const std::string& project : projects) {
    const auto own = set.policy.unit->sync.find(project);
    out = std::max(out, own == set.policy.unit->sync.end() ? set.policy.sync
                        : own->second                      ? SyncChoice::kOn
                                                           : SyncChoice::kOff);
  }
  return out;
}

/// The virtual IPs of the members whose only task is in the set.
std::vector<std::string> own_virtual_ips(const Context& ctx, const CopySet& set) {
  std::vector<std::string> out;
  for (const SlotKey& member : set.members) {
    const auto service = ctx.catalog.services().find(member.service);
    if (service == ctx.catalog.services().end()) continue;
    const ServiceDoc& doc = *service->second;
    if (doc.spec.replicas != 1 || is_global(doc.spec)) continue;
    for (const auto& [id, wished] : doc.addresses)
      if (const auto network = network_by_id(ctx.catalog.networks(), id)) {
        const auto all = service_addresses(*network, ctx.catalog.services());
        if (all.contains(doc.id)) out.push_back(all.at(doc.id).text());
      }
  }
  return out;
}

/// A member's sockets could repeat a reply after the lease has ended, and no fence would drop it.
bool escapes_fence(const Context& ctx, const CopySet& set) {
  return std::ranges::any_of(set.members, [&](const SlotKey& member) {
    const auto service = ctx.catalog.services().find(member.service);
    return service == ctx.catalog.services().end() || !needs_lease(*service->second) ||
           std::ranges::count(service->second->spec.networks, "host", &NetworkRef::target) != 0;
  });
}

/// Its service was removed or scaled down, so no set has it. It may still commit to the data of
/// any.
bool may_be_former_member(const Context& ctx, const std::vector<LeaseWish>& wishes,
                          const TaskRecord& task) {
  if (task.state != TaskState::kRunning || !ends_with_lease(ctx, wishes, task.slot) ||
      ctx.work.storage().copy_set_of(task.slot) != nullptr)
    return false;
  const auto service = ctx.catalog.services().find(task.slot.service);
  return task.desired != TaskState::kRunning || service == ctx.catalog.services().end() ||
         task.slot.index > service->second->spec.replicas;
}

AsyncCause standby_obstacle(const Context& ctx, const CopySet& set, const CopyLink* link,
                            const std::vector<StorageItem>& items, SyncChoice choice) {
  if (link == nullptr) return AsyncCause::kNoCurrentCopy;
  if (choice == SyncChoice::kAuto && link->sd_card) return AsyncCause::kSdCard;
  if (choice == SyncChoice::kAuto && link->round_trip > kNearStandby) return AsyncCause::kDistant;
  const bool current = link->items == items && link->caught_up && link->error.empty() &&
                       !link->flawed &&
                       link->current_at > ctx.now.mono - 2 * set.policy.interval - kRoundSlack;
  return current ? AsyncCause::kNone : AsyncCause::kNoCurrentCopy;
}

/// An older agent would take over although it was passed over.
bool standbys_yield(const Context& ctx, const CopySet& set) {
  return std::ranges::all_of(set.record.standbys, [&](const auto& standby) {
    const NodeInfo* info = ctx.catalog.info(standby.first);
    return info == nullptr || std::ranges::count(info->capabilities.features, kSyncFeature) != 0;
  });
}

bool could_take_over(const Context& ctx, const CopySet& set, const NodeId& standby) {
  const auto at = find_node(ctx.work.view(), standby);
  if (!at || ctx.work.hidden(standby) || set.obstacles.contains(standby)) return false;
  const NodeView& view = ctx.work.nodes()[*at];
  return view.runs_tasks && view.availability == Availability::kActive;
}

using Parts = std::vector<std::pair<std::vector<StorageItem>, SyncChoice>>;

/// All but the best standbys. They are the same for each part, because a set has one heir.
std::set<NodeId> worse_standbys(const Context& ctx, const CopySet& set, const CopierFacts& facts,
                                const Parts& parts) {
  if (set.record.standbys.size() < 2 || !standbys_yield(ctx, set)) return {};
  std::map<NodeId, std::tuple<bool, size_t, bool>> faults;  // the worst first
  for (const auto& [node, state] : set.record.standbys) {
    auto& [cannot_run, lacks, is_slow] = faults[node];
    cannot_run = !could_take_over(ctx, set, node);
    for (const auto& [items, choice] : parts) {
      if (choice == SyncChoice::kOff) continue;
      const CopyLink* link = part_link(facts, set, node, &items.front());
      if (standby_obstacle(ctx, set, link, items, choice) != AsyncCause::kNone)
        ++lacks;
      else
        is_slow = is_slow || link->slow_at > ctx.now.mono - kSlowStandby;
    }
  }
  const auto fewest = std::ranges::min(faults | std::views::values);
  std::set<NodeId> out;
  for (const auto& [node, own] : faults)
    if (own != fewest) out.insert(node);
  return out;
}

/// Adds the standbys that are not passed over, or what is wrong with one.
void add_standbys(const Context& ctx, const CopySet& set, const CopierFacts& facts,
                  SyncChoice choice, PartOutput::Wish& wish) {
  const std::vector<StorageItem>& items = wish.terms.order.items;
  if (set.record.standbys.empty()) wish.obstacle = AsyncCause::kNoCurrentCopy;
  for (const auto& [node, state] : set.record.standbys) {
    if (wish.passed_over.contains(node)) continue;
    const CopyLink* link = part_link(facts, set, node, &items.front());
    wish.obstacle = standby_obstacle(ctx, set, link, items, choice);
    if (wish.obstacle != AsyncCause::kNone) {
      wish.detail = ctx.catalog.name_of(node);
      return;
    }
    wish.terms.order.standbys.push_back(node);
    wish.terms.senders.push_back(link->sender);
    wish.slow_at = std::max(wish.slow_at, link->slow_at);
  }
}

}  // namespace

bool ends_with_lease(const Context& ctx, const std::vector<LeaseWish>& wishes,
                     const SlotKey& slot) {
  const auto wish = std::ranges::find(wishes, slot, &LeaseWish::slot);
  const CopySet* set = ctx.work.storage().copy_set_of(slot);
  return wish != wishes.end() && wish->occupied && (set == nullptr || set->alone != ctx.self());
}

std::map<StorageItem, PartOutput::Wish> output_wishes(const Context& ctx, const CopySet& set,
                                                      const CopierFacts& facts,
                                                      const LocalTasks& tasks,
                                                      const Announcer& leases) {
  if (set.primary != ctx.self() || set.policy.count < 2 || set.items.empty()) return {};
  PartOutput::Wish common;
  PartOutput::Terms& terms = common.terms;
  bool runs = false;
  bool settled = set.phase == CopySet::Phase::kServing || set.phase == CopySet::Phase::kCopying;
  const std::vector<LeaseWish> wishes = tasks.lease_wishes();
  tasks.each_task([&](const TaskRecord& task) {
    if (!set.policy.unit && may_be_former_member(ctx, wishes, task)) settled = false;
    if (!set.has(task.slot)) return;
    // Its start may have passed OutputController::hold_start.
    settled = settled && task.state >= TaskState::kRunning && !task.frozen;
    if (task.state != TaskState::kRunning) return;
    runs = true;
    if (set.leased() && ends_with_lease(ctx, wishes, task.slot) && leases.holds(task.slot))
      terms.lease = std::min(terms.lease.value_or(task.slot), task.slot);
    if (set.policy.unit) return;
    terms.order.containers.push_back(task.container_id);
    terms.processes.push_back(task.pid);
  });
  if (!runs) return {};
  // Otherwise the withdrawal could need the vote of the very standby that has failed.
  common.awaits_voter = terms.lease && !leases.can_spare_a_voter(*terms.lease);
  if (common.awaits_voter) terms.lease.reset();
  terms.order.announced = terms.lease.has_value();

  Parts parts;
  if (!set.policy.unit) {
    terms.order.inside = own_virtual_ips(ctx, set);
    parts.emplace_back(set.items, set.policy.sync);
  } else {
    for (const PartFate& part : set.fates)
      if (part.state != PartFate::State::kLeft && !part.projects.empty() &&
          !user_items(part.items).empty())
        parts.emplace_back(part.items, choice_for(set, part.projects));
  }
  common.passed_over = worse_standbys(ctx, set, facts, parts);
  const auto project_runs = [&](const std::string& name) {
    const auto project = set.policy.unit->projects.find(name);
    return project != set.policy.unit->projects.end() && project->second.runs;
  };
  std::map<StorageItem, PartOutput::Wish> out;
  for (const auto& [items, choice] : parts) {
    PartOutput::Wish& wish = out[items.front()] = common;
    wish.terms.order.items = items;
    if (choice == SyncChoice::kOff) wish.obstacle = AsyncCause::kOff;
    if (wish.obstacle == AsyncCause::kNone) add_standbys(ctx, set, facts, choice, wish);
    if (wish.obstacle == AsyncCause::kNone && !settled) wish.obstacle = AsyncCause::kStarting;
    if (set.policy.unit)
      wish.stopped = std::ranges::none_of(set.fate_of(items.front())->projects, project_runs);
    else if (escapes_fence(ctx, set))
      wish.terms.senders.clear();
  }
  return out;
}

}  // namespace kith
