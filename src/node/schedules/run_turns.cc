#include "node/schedules/run_turns.h"

#include <algorithm>
#include <utility>

#include "engine/plan.h"
#include "node/engine_state.h"
#include "node/store/work.h"
#include "placement/eligibility.h"
#include "schedules/service_schedule.h"

namespace kith {
namespace {

constexpr Duration kRunTurn = std::chrono::seconds(15);
/// For a claim to become a start, and for a kill to take effect.
constexpr Duration kRunSlack = std::chrono::seconds(5);
/// A host whose clock is further off begins no run.
constexpr Duration kRunClockSkew = std::chrono::seconds(30);

/// By slot.
std::vector<const TaskRecord*> tasks_for_command(const Context& ctx, const ServiceDoc& service) {
  std::vector<const TaskRecord*> out;
  ctx.catalog.tasks_by_slot()->each_of(service.name, [&](const TaskIndex::Entry& entry) {
    const TaskRecord& task = *entry.record;
    const CopySet* set = ctx.work.storage().copy_set_of(task.slot);
    const bool outdated = task.node == ctx.self() && entry.epoch != ctx.setup.epoch;
    if (task.service_id == service.id && healthy(task) && !outdated &&
        !ctx.work.hidden(task.node) &&
        (set == nullptr || set->primary.none() || set->primary == task.node))
      out.push_back(&task);
  });
  std::ranges::sort(out, {},
                    [](const TaskRecord* task) { return std::tie(task->slot, task->node); });
  return out;
}

/// The slot's target, and then those that stand in if its clock is wrong or it lacks the zone.
std::vector<NodeId> hosts_for_task(const Context& ctx, const ServiceDoc& service) {
  const SlotKey slot{service.name, 1, {}};
  const SlotTarget* placed = ctx.work.assignment().find(slot);
  if (placed == nullptr || placed->target.none() || !ctx.work.may_start(slot, ctx.catalog))
    return {};
  if (const CopySet* set = ctx.work.storage().copy_set_of(slot))
    return set->evicts(ctx.self()) ? std::vector<NodeId>{} : std::vector{placed->target};
  if (service.spec.failover == Failover::kPinned || waits_for_host(service))
    return {placed->target};
  std::vector<NodeId> hosts;
  Eligibility eligibility(ctx.work.view());
  const Candidates& candidates = eligibility.of(service.spec);
  for (size_t i = 0; i < ctx.work.nodes().size(); ++i)
    if (const NodeView& node = ctx.work.nodes()[i]; candidates.bar[i] == Bar::kNone &&
                                                    node.id != placed->target &&
                                                    !too_small(node, service.spec.reservations))
      hosts.push_back(node.id);
  hosts = rank_hosts(service.name, std::move(hosts));
  hosts.insert(hosts.begin(), placed->target);
  return hosts;
}

}  // namespace

std::optional<Duration> turn_to_run(const Context& ctx, const ServiceDoc& service) {
  if (schedule_stopped(service.spec) || !ctx.engine.up() || ctx.life.handover || ctx.life.leaving)
    return std::nullopt;
  std::vector<NodeId> hosts;
  if (is_scheduled(service.spec))
    hosts = hosts_for_task(ctx, service);
  else
    for (const TaskRecord* task : tasks_for_command(ctx, service))
      if (std::ranges::count(hosts, task->node) == 0) hosts.push_back(task->node);
  const auto own = std::ranges::find(hosts, ctx.self());
  if (own == hosts.end()) return std::nullopt;
  return kRunTurn * (own - hosts.begin());
}

const TaskRecord* task_for_command(const Context& ctx, const ServiceDoc& service) {
  for (const TaskRecord* task : tasks_for_command(ctx, service))
    if (task->node == ctx.self()) return task;
  return nullptr;
}

Duration run_grace(const ServiceSpec& spec) {
  return std::clamp<Duration>(spec.stop_grace, std::chrono::seconds(1), kOverdueAfter / 2);
}

Duration run_overtime(const ServiceSpec& spec) {
  return run_grace(spec) + std::chrono::seconds(2);
}

void RunDeadlines::follow(const Context& ctx, const ServiceSpec& spec, const ServiceRuns& runs) {
  auto before = std::exchange(known_, {});
  for (const auto& [host, of_host] : runs.hosts) {
    const std::optional<ScheduledRun>& run = of_host.active;
    if (!run) continue;
    if (auto seen = before.extract(host);
        seen && seen.mapped().run == run->id && seen.mapped().started == run->started) {
      known_.insert(std::move(seen));
      continue;
    }
    // A run began before this host heard of it. Only for a host that is gone do the clocks count.
    const Duration longest = run->timeout + run_overtime(spec) + kRunSlack;
    const std::chrono::milliseconds age(std::clamp<int64_t>(
        ctx.now.wall.ms - run->started.ms, 0, 2 * kMaxRunTimeout / std::chrono::milliseconds(1)));
    const Duration passed =
        ctx.work.hidden(host) ? std::clamp<Duration>(age - kRunClockSkew, {}, longest) : Duration{};
    known_[host] = {run->id, run->started, ctx.now.mono + longest - passed};
  }
}

bool would_overlap(const Context& ctx, const ServiceDoc& service, const ServiceRuns& runs,
                   const RunDeadlines& deadlines) {
  const SlotKey slot{service.name, 1, {}};
  // A lease or a failover has already decided what becomes of the lost host's containers.
  const bool fenced = (needs_lease(service) && service.spec.replicas < 2) ||
                      ctx.work.storage().copy_set_of(slot) != nullptr;
  for (const auto& [host, of_host] : runs.hosts) {
    const std::optional<ScheduledRun>& run = of_host.active;
    if (!run || !ctx.catalog.roster().contains(host)) continue;
    const NodeInfo* info = ctx.catalog.info(host);
    const bool watched = !ctx.work.hidden(host) && info != nullptr && info->engine.up;
    const bool in_time = ctx.now.mono < deadlines.of(host);
    // A former primary with a dead disk cannot record the end. A container outlives its agent.
    if (fenced ? watched && in_time : watched || in_time) return true;
  }
  const auto at_work = [&](const TaskIndex::Entry& task) {
    return task.record->state <= TaskState::kRunning && !ctx.work.hidden(task.record->node);
  };
  return is_scheduled(service.spec) &&
         std::ranges::any_of(ctx.catalog.tasks_by_slot()->of(slot), at_work);
}

bool claim_lost(const ScheduledRun& claim, const ServiceRuns& runs) {
  return std::ranges::any_of(runs.hosts, [&](const auto& entry) {
    const auto& [host, theirs] = entry;
    if (host == claim.host) return false;
    const auto rivals = [&](const std::optional<ScheduledRun>& run) {
      return run &&
             (run->number >= claim.number || (run->due == claim.due && claim.due != WallTime{}));
    };
    return rivals(theirs.active) || rivals(theirs.last);
  });
}

}  // namespace kith
