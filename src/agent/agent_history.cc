#include "agent/agent_history.h"

#include <algorithm>
#include <cstdlib>

#include "agent/inplace/agent_in_place.h"
#include "engine/plan.h"
#include "engine/reconcile.h"
#include "node/node.h"
#include "projects/hosts/unit_history.h"

namespace kith {
namespace {

/// Changes within this time are looked at together.
constexpr Duration kHistoryPause = std::chrono::milliseconds(100);
constexpr Duration kHistoryTick = std::chrono::seconds(2);
/// No event says that a container has ended.
constexpr Duration kHistoryTickWithoutDocker = std::chrono::milliseconds(500);
constexpr Duration kHistoryIdleTick = std::chrono::minutes(1);
/// Every host syncs each write to its disk, which a failover needs too.
constexpr Duration kBetweenPages = std::chrono::seconds(3);

const CopySet* copy_set_of_service(const Work& work, const std::string& service) {
  for (const CopySet& set : work.storage().copy_sets)
    if (std::ranges::count(set.members, service, &SlotKey::service) != 0) return &set;
  return nullptr;
}

/// Another host takes it only once the silent one no longer answers for it.
bool is_left_on_silent_host(Ipv4 address, const history::Sight& sight, const Catalog& catalog) {
  bool left = false;
  for (const auto& [id, host] : sight.hosts) {
    const NodeInfo* info = catalog.info(id);
    if (info == nullptr || std::ranges::none_of(info->floating, [&](const FloatingState& one) {
          return one.address == address && one.term != 0;
        }))
      continue;
    if (!host.silent) return false;
    left = true;
  }
  return left;
}

/// Containers find each other through Docker's DNS server, so only the others serve without Docker.
bool has_neighbours(const ServiceDoc& service, const Catalog& catalog) {
  return std::ranges::any_of(catalog.services(), [&](const auto& other) {
    const auto& theirs = other.second->spec.networks;
    return other.first != service.name &&
           std::ranges::find_first_of(theirs, service.spec.networks, {}, &NetworkRef::target,
                                      &NetworkRef::target) != theirs.end();
  });
}

}  // namespace

AgentHistory::AgentHistory(Loop& loop, Cluster& cluster, const Node& node,
                           const AgentInPlace* in_place, history::Start start)
    : cluster_(cluster),
      node_(node),
      in_place_(in_place),
      recorder_(node.self(), start),
      timer_(loop, [this] { look(); }) {}

void AgentHistory::refresh() {
  const std::array<uint64_t, 4> changes = {node_.observed().root(), node_.documents().root(),
                                           node_.membership().changes(), node_.work().changes()};
  if (std::exchange(changes_, changes) != changes && !std::exchange(look_due_, true))
    timer_.start(kHistoryPause);
}

void AgentHistory::notice(const ClusterEvent& event) {
  if (event.action != "promoted") return;
  const auto lost = event.attributes.find("lost_ms");
  const auto note = [&](const std::string& workload) {
    if (lost == event.attributes.end())
      lost_.erase(workload);
    else
      lost_[workload] = std::strtoll(lost->second.c_str(), nullptr, 10);
  };
  for (const CopySet& set : node_.work().storage().copy_sets) {
    if (set.name() != event.name) continue;
    for (const SlotKey& member : set.members) note(member.service);
    if (const auto& unit = set.policy.unit)
      for (const auto& [name, project] : unit->projects) note(unit->name + "/" + name);
  }
}

/// A host without a clock of its own boots with the time at which it went down.
int64_t AgentHistory::cluster_time(WallTime own) const {
  return own.ms - node_.clock_skew().count();
}

void AgentHistory::look() {
  const Now now = read_now();
  look_due_ = false;
  timer_.start(kHistoryTick);
  if (!node_.synced() || !node_.catalog().roster().contains(node_.self())) return;
  std::vector<uint64_t> pages;
  for (const Document* page :
       node_.documents().list(std::string(kActionPrefix) + history::kRecordPrefix))
    pages.push_back(version_digest(page->key, page->version));
  if (std::exchange(pages_, pages) != pages)
    recorder_.read(action_records(node_.documents(), history::kRecordPrefix));

  history::Sight sight{.now = cluster_time(now.wall),
                       .age = (now.mono - started_) / std::chrono::milliseconds(1)};
  see_hosts(sight, now);
  see_failures(sight);
  for (const auto& [name, service] : node_.catalog().services()) see_service(sight, *service);
  std::erase_if(lost_, [&](const auto& one) { return !sight.workloads.contains(one.first); });
  recorder_.look(sight);
  store(now);
  if (recorder_.idle()) timer_.start(kHistoryIdleTick);
  if (in_place_ != nullptr && failed_.contains({node_.self(), ""}))
    timer_.start(kHistoryTickWithoutDocker);
}

/// After a failure, a later look tries again.
void AgentHistory::store(Now now) {
  if (now.mono < store_at_) return;
  for (ActionRecord& page : recorder_.unwritten(cluster_time(now.wall))) {
    store_at_ = kNever;
    cluster_.write_action(std::move(page.name), std::move(page.body),
                          [this](const Status&) { store_at_ = read_now().mono + kBetweenPages; });
  }
}

void AgentHistory::see_hosts(history::Sight& sight, Now now) const {
  const SwimConfig& swim = node_.membership().config();
  // A host is suspected about this long after its last answer.
  const Duration unnoticed = swim.probe_interval + swim.direct_timeout_min + swim.indirect_timeout;
  for (const auto& [id, entry] : node_.catalog().roster()) {
    const Member* member = node_.membership().find(id);
    if (member == nullptr) continue;
    const NodeInfo* info = node_.catalog().info(id);
    const Observed* record = node_.observed().find(id, node_info_key(id));
    const bool current = info != nullptr && record != nullptr && record->epoch == member->epoch;
    const bool left = member->state == MemberState::kLeft;
    const bool answers = member->state == MemberState::kAlive || id == node_.self();
    history::Sight::Host& host = sight.hosts[id] = {node_.catalog().name_of(id), member->epoch};
    if (!answers)
      host.silent =
          sight.now - (now.mono - member->since + unnoticed) / std::chrono::milliseconds(1);
    if (left)
      host.up = true;  // nobody waits for it
    else if (current && info->shuts_down)
      host.down = history::Cause::kReboot;
    else if (!answers && member->state == MemberState::kDead)
      host.down = history::Cause::kHostDown;
    else if (answers && current && (info->engine.up || !info->engine.present))
      host.up = true;
    else if (answers && current && !info->engine.error.empty())
      host.down = history::Cause::kDockerDown;
    if (id == node_.self() && info != nullptr && !info->addresses.empty())
      sight.unplugged = std::ranges::count(info->addresses, Mac{}, &LanAddress::mac) ==
                        std::ssize(info->addresses);
  }
}

/// A record says for how long a failure went unnoticed, so no other host's clock is needed.
void AgentHistory::see_failures(const history::Sight& sight) {
  const auto before = std::exchange(failed_, {});
  for (const auto& [id, host] : sight.hosts) {
    const NodeInfo* info = node_.catalog().info(id);
    if (info == nullptr) continue;
    const auto note = [&, &node = id](std::string workload, uint32_t unnoticed_ms) {
      const std::pair key(node, std::move(workload));
      failed_[key] = before.contains(key) ? before.at(key) : sight.now - unnoticed_ms;
    };
    if (host.down == history::Cause::kDockerDown) note("", info->engine.unnoticed_ms);
    for (const CopySet& set : node_.work().storage().copy_sets)
      for (const Unfit& unfit : info->unfit)
        if (unfit.set == set.name())
          for (const std::string& name : unfit.failed)
            note(set.policy.unit ? set.policy.unit->name + "/" + name : name, unfit.unnoticed_ms);
  }
}

void AgentHistory::see_service(history::Sight& sight, const ServiceDoc& service) {
  const ServiceSpec& spec = service.spec;
  if (is_job(spec) || is_scheduled(spec) || (spec.replicas == 0 && !is_global(spec))) return;
  history::Sight::Workload whole{.leased = spec.failover == Failover::kMajority,
                                 .project = spec.unit != nullptr};
  const CopySet* set = copy_set_of_service(node_.work(), service.name);
  if (set != nullptr)
    whole.home = set->primary;
  else if (spec.replicas == 1 && service.homes.contains(1))
    whole.home = service.homes.at(1);
  whole.unreachable = std::ranges::any_of(spec.floating, [&](Ipv4 address) {
    return is_left_on_silent_host(address, sight, node_.catalog());
  });
  std::vector<const TaskRecord*> running;
  std::vector<const TaskRecord*> without_docker;
  WallTime newest;
  node_.catalog().tasks_by_slot()->each_of(service.name, [&](const TaskIndex::Entry& entry) {
    const TaskRecord& task = *entry.record;
    const auto host = sight.hosts.find(task.node);
    if (host == sight.hosts.end() || host->second.silent || entry.epoch != host->second.epoch)
      return;
    if (host->second.down == history::Cause::kDockerDown) {
      // An order to stop has no effect there until the watchdog kills them.
      if (task.state == TaskState::kRunning && !task.frozen &&
          (task.health == Health::kNone || task.health == Health::kHealthy))
        without_docker.push_back(&task);
      return;
    }
    if (present(task) && task.created >= newest) newest = task.created, whole.moved = task.moved;
    if (healthy(task)) running.push_back(&task);
    // No load balancer stops sending clients to a project.
    if (spec.unit && task.state == TaskState::kRunning && task.desired != TaskState::kRunning &&
        !task.frozen)
      whole.answers_for = ReconcileConfig{}.stop_lead / std::chrono::milliseconds(1);
  });
  const auto add = [&](const std::string& key, bool needs_docker) -> history::Sight::Workload& {
    history::Sight::Workload& out = sight.workloads[key] = whole;
    if (lost_.contains(key) && lost_.at(key) > 0) out.lost_ms = lost_.at(key);
    out.outlived_agent = lost_.contains(key) && lost_.at(key) < 0;
    for (const auto& [what, since] : failed_)
      if (what.second == key || (what.second.empty() && needs_docker))
        out.failed[what.first] = since;
    return out;
  };
  if (!spec.unit) {
    const bool needs_docker = !failed_.empty() && has_neighbours(service, node_.catalog());
    history::Sight::Workload& workload = add(service.name, needs_docker);
    if (!needs_docker) running.insert(running.end(), without_docker.begin(), without_docker.end());
    for (const TaskRecord* task : running)
      workload.runs[task->node] = task->id + "." + std::to_string(task->pid);
    return;
  }
  for (const auto& [name, project] : spec.unit->projects) {
    if (!project.runs) continue;
    const std::string key = spec.unit->name + "/" + name;
    const bool needs_docker = project.containers.size() > 1 || project.ports.empty();
    history::Sight::Workload& workload = add(key, needs_docker);
    if (set != nullptr && is_stranded(*set, name)) {
      // It did not come with that promotion.
      if (spec.unit->task == (running.empty() ? "" : running.front()->id)) lost_.erase(key);
      continue;
    }
    for (const TaskRecord* task : running) {
      if (spec.unit->task != task->id) continue;
      workload.troubled = !project.trouble.empty();
      workload.on_trial = project.starting && project.awaits_health && !workload.troubled;
      if (workload.on_trial || project_runs(*spec.unit, name, task->id))
        workload.runs[task->node] = task->id;
    }
    for (const TaskRecord* task : without_docker)
      if (!needs_docker && project_runs(*spec.unit, name, task->id) &&
          !(task->node == node_.self() && in_place_ && in_place_->has_ended(spec.unit->name, name)))
        workload.runs[task->node] = task->id;
    if (const WallTime at = in_place_ ? in_place_->started(spec.unit->name, name) : WallTime{};
        at != WallTime{})
      workload.started = cluster_time(at);
  }
}

}  // namespace kith
