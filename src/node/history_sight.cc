#include "node/history_sight.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "engine/plan.h"
#include "engine/reconcile.h"
#include "failover/part_fates.h"
#include "failover/policy.h"
#include "node/edits/edit_copies.h"
#include "node/store/voter_presence.h"
#include "node/store/work.h"
#include "placement/constraint.h"
#include "placement/priority.h"
#include "projects/hosts/unit_history.h"
#include "projects/operations/overlap.h"
#include "snapshots/definitions.h"
#include "state/protection.h"

namespace kith {
namespace {

/// A copy that was set aside is news for this long. Later, the primary may have forgotten its
/// branch.
constexpr int64_t kKeptIsNewsMs = 600'000;
/// A restore that has ended concerns no workload that appears later than this.
constexpr int64_t kRestoreIsNewsMs = 30'000;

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

std::string project_in_operations(const ServiceDoc& service) {
  if (service.spec.unit) return service.spec.unit->name;
  const auto stack = service.spec.labels.find(kStackNameLabel);
  return stack == service.spec.labels.end() ? kClusterProject : stack->second;
}

uint32_t operation_number(const Operation& operation) {
  return static_cast<uint32_t>(stable_hash(operation.id)) | 1U;
}

/// Null unless the host has, or has last had, the primary copy.
const Copy* led_copy(const Catalog& catalog, const NodeId& host, const StorageItem& item) {
  const auto doc = catalog.copies().find(host);
  const PublishedCopy* record = doc == catalog.copies().end() ? nullptr : doc->second->find(item);
  return record == nullptr || record->copy.role == CopyRole::kStandby ? nullptr : &record->copy;
}

/// No move leaves it behind, and no snapshot has it.
bool is_on_share(const StorageItem& item, const ServiceDoc& service, const Catalog& catalog) {
  const auto reports = catalog.storage_reports().find(service.name);
  return reports != catalog.storage_reports().end() &&
         std::ranges::any_of(reports->second, [&](const auto& report) {
           const StorageReport::Entry* entry = report.second.find(item);
           return entry != nullptr && entry->presence == Presence::kShared;
         });
}

bool has_data(const ServiceDoc& service, const Catalog& catalog) {
  bool anonymous = false;
  catalog.tasks_by_slot()->each_of(service.name, [&](const TaskIndex::Entry& entry) {
    anonymous = anonymous || !entry.record->anonymous_paths.empty();
  });
  const auto needs = catalog.storage_needs().find(service.name);
  const auto is_local = [&](const StorageNeed& need) {
    return need.data && !is_on_share(need.item, service, catalog);
  };
  return anonymous || service.spec.unit ||
         (needs != catalog.storage_needs().end() &&
          (!needs->second->anonymous.empty() ||
           std::ranges::any_of(needs->second->items, is_local)));
}

/// kith itself carries anonymous volumes off a host that is drained, or that a constraint rules
/// out.
bool is_carried_off(const ServiceDoc& service, const std::string& from, const Catalog& catalog,
                    const Work& work) {
  const auto host = std::ranges::find(work.nodes(), from, &NodeView::name);
  if (host == work.nodes().end()) return false;
  std::vector<SlotKey> group = work.storage().group_of({service.name, 1, {}});
  group.push_back({service.name, 1, {}});
  return std::ranges::any_of(group, [&](const SlotKey& member) {
    const auto doc = catalog.services().find(member.service);
    return doc != catalog.services().end() && keeps_anonymous_volumes(doc->second->spec) &&
           (host->availability == Availability::kDrain ||
            first_unmet(doc->second->spec.constraints, *host));
  });
}

/// `member`: of a unit.
bool is_stopped_by(const Operation& restore, const ServiceDoc& service, const std::string& member) {
  const RestoreRecord& record = restore.restore.record;
  if (!restore.restore.begun || (!record.holds() && !restore.active()) ||
      (record.phase == RestoreRecord::Phase::kDownloading && !record.holds()))
    return false;
  return record.stops.empty() ? std::ranges::count(record.running, service.name) != 0
                              : record.stops.contains(member);
}

bool has_replaced_data(const Operation& restore) {
  const RestoreOrder& order = restore.restore;
  if (order.adds || order.abandons) return false;
  return restore.state == Operation::State::kFinished || order.defined || !order.intact ||
         order.record.phase == RestoreRecord::Phase::kStarting ||
         (order.record.phase == RestoreRecord::Phase::kReplacing && restore.step != "swap" &&
          restore.state != Operation::State::kUndoing);
}

/// Whether the owner has chosen data of that project of a unit, or data that it writes too.
bool shares_data_with(const CopySet* set, const std::string& project, const std::string& member) {
  const auto has_both = [&](const PartFate& part) {
    return part.projects.contains(project) && part.projects.contains(member);
  };
  return member.empty() || project == member ||
         (set != nullptr && std::ranges::any_of(set->fates, has_both));
}

}  // namespace

history::Sight HistorySight::see(Now now, std::chrono::milliseconds skew) {
  read_records();
  history::Sight sight{.now = now.wall.ms - skew.count(),
                       .age = (now.mono - started_) / std::chrono::milliseconds(1)};
  skew_ms_ = skew.count();
  see_hosts(sight, now);
  see_failures(sight);
  for (const auto& [name, service] : in_.catalog.services()) see_service(sight, *service);
  if (const Document* discards = in_.documents.find(action_key(kDiscardsAction, in_.self)))
    for (const auto& [name, move] : promotions_in(discards->body))
      sight.losses.push_back({.workload = name,
                              .id = static_cast<uint64_t>(move.at_ms),
                              .from = move.from,
                              .at = move.at_ms - skew_ms_,
                              .operation = static_cast<uint32_t>(move.at_ms) | 1U});
  return sight;
}

void HistorySight::read_records() {
  std::vector<uint64_t> versions;
  for (const char* name : {kPromotionsAction, kOperationAction})
    for (const Document* record : in_.documents.list(std::string(kActionPrefix) + name))
      versions.push_back(version_digest(record->key, record->version));
  if (std::exchange(versions_, versions) == versions) return;
  promotions_.clear();
  for (const ActionRecord& record : action_records(in_.documents, kPromotionsAction))
    promotions_[record.host] = promotions_in(record.body);
  operations_ =
      Operations::read(action_records(in_.documents, kOperationAction), {}, {}, {}, {}).all;
}

const Promotion* HistorySight::promotion_on(const NodeId& host, const std::string& key) const {
  const auto all = promotions_.find(host);
  return all == promotions_.end() || !all->second.contains(key) ? nullptr : &all->second.at(key);
}

/// `member`: of a unit.
void HistorySight::see_action(history::Sight::Workload& workload, const Service& of,
                              const std::string& member) const {
  const CopySet* set = of.set;
  const TransferDoc* move = set != nullptr && set->transfer ? &*set->transfer : nullptr;
  if (set != nullptr && set->phase == CopySet::Phase::kFencing)
    workload.stopping = history::Cause::kUnfit;
  if (set != nullptr && set->phase == CopySet::Phase::kHandingOver)
    workload.stopping = move && move->for_link ? history::Cause::kUnfit : history::Cause::kMove;
  // The way home is the only move of a unit that is no operation.
  const bool was_requested = !workload.stopping && workload.moved.cause == MoveCause::kRequested;
  const auto by_kith = [&] {
    return (set == nullptr || set->since.empty()) &&
           is_carried_off(of.service, move ? in_.catalog.name_of(move->from) : workload.moved.from,
                          in_.catalog, in_.work);
  };
  if ((move != nullptr ? !move->for_wish : was_requested) && !by_kith()) {
    const NodeId to = move != nullptr ? move->to : workload.home;
    workload.action = set != nullptr && is_home_of(*set, in_.catalog.name_of(to))
                          ? history::Action::kWayHome
                          : history::Action::kMove;
  }
  const std::string project = project_in_operations(of.service);
  for (const Operation& one : operations_) {
    if (one.project != project) continue;
    if (one.kind == Operation::Kind::kRestore && is_stopped_by(one, of.service, member)) {
      workload.stopping = history::Cause::kMove;
      workload.action = history::Action::kRestore;
      workload.operation = operation_number(one);
    } else if (one.kind <= Operation::Kind::kMove && one.active() &&
               workload.action != history::Action::kNone &&
               workload.action != history::Action::kRestore) {
      workload.action =
          one.kind == Operation::Kind::kDrill ? history::Action::kDrill : history::Action::kMove;
      workload.operation = operation_number(one);
    }
  }
}

void HistorySight::see_data(history::Sight::Workload& workload, const Service& of,
                            const std::string& key) const {
  if (!of.has_data) return;
  const auto data = of.data.find(key);
  NodeId host = workload.home;
  if (data == of.data.end()) {
    // A move leaves no set behind unless the service has standbys.
    const Promotion* last = promotion_on(host, key);
    workload.data = last == nullptr ? 0 : last->branch;
  } else {
    if (const PartFate* part = of.set->fate_of(data->second.lead);
        part != nullptr && part->state == PartFate::State::kLeft)
      host = part->host;
    const Copy* copy = led_copy(in_.catalog, host, data->second.lead);
    workload.data = copy == nullptr ? 0 : copy->lineage.branch();
  }
  if (const Promotion* last = promotion_on(host, key); last && last->branch == workload.data) {
    if (last->loss.is_none()) workload.continues = last->parent;
    workload.outlived_agent = last->outlived_agent;
  }
}

/// Whether the primary's data descends from none of that copy's writes.
bool HistorySight::is_lost_history(const KeptCopy& kept, const CopySet& set) const {
  const Copy* winner = led_copy(in_.catalog, set.primary, kept.item);
  return kept.diverged && kept.seed != 0 && kept.branch != 0 && winner != nullptr &&
         set.primary != in_.self && winner->lineage.seed == kept.seed &&
         std::ranges::count(winner->lineage.branches, kept.branch, &Branch::id) == 0;
}

void HistorySight::see_losses(history::Sight& sight, const Service& of, const std::string& key,
                              const std::string& member) const {
  if (!of.has_data) return;
  if (const Promotion* last = promotion_on(in_.self, key); last && !last->loss.is_none())
    sight.losses.push_back({key, hash_combine(last->branch, static_cast<uint64_t>(last->at_ms)),
                            last->from, last->loss, last->presumed,
                            last->on_copy ? history::StartedBy::kOnCopy : history::StartedBy::kNone,
                            last->at_ms});
  const std::string project = project_in_operations(of.service);
  for (const Operation& one : operations_) {
    const RestoreOrder& order = one.restore;
    if (one.kind != Operation::Kind::kRestore || one.project != project ||
        !has_replaced_data(one) || !shares_data_with(of.set, member, order.record.member) ||
        (project == kClusterProject && std::ranges::count(one.services, of.service.name) == 0))
      continue;
    const int64_t at = one.written.ms - (one.owner == in_.self ? skew_ms_ : 0);
    if (!one.active() && at < sight.now - kRestoreIsNewsMs) continue;
    const bool dated = order.taken != WallTime{} && order.taken.ms < at;
    // A command that only repeats the final checks has the record of the one before.
    sight.losses.push_back({.workload = key,
                            .id = stable_hash(order.record.id),
                            .from = of.home,
                            .amount = dated ? WriteLoss::at_most(at - order.taken.ms) : WriteLoss{},
                            .started_by = history::StartedBy::kRestore,
                            .at = one.active() ? at : 0,
                            .own = one.owner == in_.self,
                            .operation = operation_number(one)});
  }
  const auto own = in_.catalog.copies().find(in_.self);
  if (own == in_.catalog.copies().end() || !of.data.contains(key)) return;
  // The other hosts may have newer data, or may run it too.
  if (const auto alone = own->second->alone.find(of.service.id);
      alone != own->second->alone.end() && !alone->second.ended)
    sight.losses.push_back({.workload = key,
                            .id = alone->second.decisions,
                            .from = in_.self,
                            .started_by = history::StartedBy::kAlone});
  for (const KeptCopy& kept : own->second->kept)
    if (const int64_t at = kept.since.ms - skew_ms_;
        at > sight.now - kKeptIsNewsMs && !is_definition(kept.item) &&
        std::ranges::count(of.data.at(key).items, kept.item) != 0 && is_lost_history(kept, *of.set))
      sight.losses.push_back(
          {.workload = key, .id = stable_hash(kept.id), .from = in_.self, .at = at});
}

void HistorySight::see_hosts(history::Sight& sight, Now now) const {
  const SwimConfig& swim = in_.members.config();
  constexpr Duration kWitnessReturns = std::chrono::seconds(3);  // as after this agent's start
  // A host is suspected about this long after its last answer.
  const Duration unnoticed = swim.probe_interval + swim.direct_timeout_min + swim.indirect_timeout;
  const auto is_bridged = [&](const Member& member) {
    // More than two hosts could outvote the witness.
    return in_.catalog.roster().size() == 2 &&
           std::ranges::any_of(in_.catalog.witnesses(), [&](const auto& one) {
             const WitnessSight& witness = one.second.sight;
             return bridges(witness, member) &&
                    (witness.up || now.mono - witness.since < kWitnessReturns);
           });
  };
  for (const auto& [id, entry] : in_.catalog.roster()) {
    const Member* member = in_.members.find(id);
    if (member == nullptr) continue;
    const NodeInfo* info = in_.catalog.info(id);
    const Observed* record = in_.observed.find(id, node_info_key(id));
    const bool current = info != nullptr && record != nullptr && record->epoch == member->epoch;
    const bool left = member->state == MemberState::kLeft;
    const bool answers = member->state == MemberState::kAlive || id == in_.self;
    history::Sight::Host& host = sight.hosts[id] = {in_.catalog.name_of(id), member->epoch};
    host.drained = entry.availability == Availability::kDrain;
    host.keeps_leases = is_bridged(*member);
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
    if (id == in_.self && info != nullptr && !info->addresses.empty())
      sight.unplugged = std::ranges::count(info->addresses, Mac{}, &LanAddress::mac) ==
                        std::ssize(info->addresses);
  }
  for (const auto& [id, witness] : in_.catalog.witnesses()) {
    history::Sight::Host& host = sight.hosts[id] = {witness.doc.name, 1};
    const Instant since = std::min(witness.sight.since, now.mono);
    if (witness.sight.other_side) {
      host.silent = sight.now;  // so that this side is the smaller one
    } else if (witness.sight.up) {
      host.up = true;
    } else if (now.mono >= since + kWitnessReturns) {
      host.silent = sight.now - (now.mono - since + swim.budget()) / std::chrono::milliseconds(1);
      host.down = history::Cause::kHostDown;
    }
  }
}

/// A record says for how long a failure went unnoticed, so no other host's clock is needed.
void HistorySight::see_failures(const history::Sight& sight) {
  const auto before = std::exchange(failed_, {});
  for (const auto& [id, host] : sight.hosts) {
    const NodeInfo* info = in_.catalog.info(id);
    if (info == nullptr) continue;
    const auto note = [&, &node = id](std::string workload, uint32_t unnoticed_ms) {
      const std::pair key(node, std::move(workload));
      failed_[key] = before.contains(key) ? before.at(key) : sight.age - unnoticed_ms;
    };
    if (host.down == history::Cause::kDockerDown) note("", info->engine.unnoticed_ms);
    for (const CopySet& set : in_.work.storage().copy_sets)
      for (const Unfit& unfit : info->unfit)
        if (unfit.set == set.name())
          for (const std::string& name : unfit.failed)
            note(set.policy.unit ? set.policy.unit->name + "/" + name : name, unfit.unnoticed_ms);
  }
}

void HistorySight::see_service(history::Sight& sight, const ServiceDoc& service) {
  const ServiceSpec& spec = service.spec;
  history::Sight::Workload whole{.leased = spec.failover == Failover::kMajority,
                                 .project = spec.unit != nullptr};
  const CopySet* set = copy_set_of_service(in_.work, service.name);
  if (set != nullptr)
    whole.home = set->primary;
  else if (spec.replicas <= 1 && service.homes.contains(1))
    whole.home = service.homes.at(1);
  const Service of{service, set, whole.home, has_data(service, in_.catalog),
                   set == nullptr ? decltype(Service::data){} : workloads_of(*set)};
  if (!spec.unit) see_losses(sight, of, service.name, {});
  if (spec.unit)
    for (const auto& [name, project] : spec.unit->projects)
      see_losses(sight, of, spec.unit->name + "/" + name, name);
  if (is_job(spec) || is_scheduled(spec)) return;
  // A restore stops a service by its spec.
  const auto stops_it = [&](const Operation& one) {
    return one.kind == Operation::Kind::kRestore && is_stopped_by(one, service, {});
  };
  if (spec.replicas == 0 && !is_global(spec) && std::ranges::none_of(operations_, stops_it)) return;
  whole.unreachable = std::ranges::any_of(spec.floating, [&](Ipv4 address) {
    return is_left_on_silent_host(address, sight, in_.catalog);
  });
  std::vector<const TaskRecord*> running;
  std::vector<const TaskRecord*> without_docker;
  const TaskRecord* stopping = nullptr;
  WallTime newest;
  const TaskRecord* last = nullptr;
  in_.catalog.tasks_by_slot()->each_of(service.name, [&](const TaskIndex::Entry& entry) {
    const TaskRecord& task = *entry.record;
    if (last == nullptr || task.created > last->created) last = &task;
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
      stopping = &task;
  });
  // A one-shot service is not meant to run once it has completed.
  if (last != nullptr && last->state == TaskState::kComplete && running.empty() &&
      spec.restart.condition != RestartCondition::kAny)
    return;
  if (const auto host = last != nullptr && !present(*last) ? find_node(in_.work.view(), last->node)
                                                           : std::nullopt)
    whole.displaced_by =
        outranked_on(*host, service, last->slot, in_.work.view(), in_.work.assignment());
  if (stopping != nullptr)
    whole.answers_for = ReconcileConfig{}.stop_lead / std::chrono::milliseconds(1);
  const auto add = [&](const std::string& key, const std::string& member,
                       bool needs_docker) -> history::Sight::Workload& {
    history::Sight::Workload& out = sight.workloads[key] = whole;
    see_action(out, of, member);
    see_data(out, of, key);
    for (const auto& [what, since] : failed_)
      if (what.second == key || (what.second.empty() && needs_docker))
        out.failed[what.first] = sight.now - sight.age + since;
    return out;
  };
  if (!spec.unit) {
    const bool needs_docker = !failed_.empty() && has_neighbours(service, in_.catalog);
    history::Sight::Workload& workload = add(service.name, {}, needs_docker);
    if (!needs_docker) running.insert(running.end(), without_docker.begin(), without_docker.end());
    for (const TaskRecord* task : running)
      workload.runs[task->node] = task->id + "." + std::to_string(task->pid);
    return;
  }
  for (const auto& [name, project] : spec.unit->projects) {
    if (!project.runs) continue;
    const std::string key = spec.unit->name + "/" + name;
    const bool needs_docker = project.containers.size() > 1 || project.ports.empty();
    history::Sight::Workload& workload = add(key, name, needs_docker);
    if (set != nullptr && is_stranded(*set, name)) continue;
    for (const TaskRecord* task : running) {
      if (spec.unit->task != task->id) continue;
      workload.troubled = !project.trouble.empty();
      workload.on_trial = project.starting && project.awaits_health && !workload.troubled;
      if (workload.on_trial || project_runs(*spec.unit, name, task->id))
        workload.runs[task->node] = task->id;
    }
    if (const NodeInfo* info = stopping != nullptr ? in_.catalog.info(stopping->node) : nullptr;
        info != nullptr && std::ranges::count(info->stops_later, stable_hash(key)) != 0 &&
        project_runs(*spec.unit, name, stopping->id))
      workload.runs[stopping->node] = stopping->id;
    for (const TaskRecord* task : without_docker)
      if (!needs_docker && project_runs(*spec.unit, name, task->id) &&
          !(task->node == in_.self && in_.has_ended && in_.has_ended(spec.unit->name, name)))
        workload.runs[task->node] = task->id;
    if (const WallTime at = in_.started ? in_.started(spec.unit->name, name) : WallTime{};
        at != WallTime{})
      workload.started = at.ms - skew_ms_;
  }
}

}  // namespace kith
