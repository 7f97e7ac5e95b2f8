#include "node/store/work.h"

#include <algorithm>
#include <utility>

#include "base/defects.h"
#include "base/hash.h"
#include "failover/policy.h"
#include "node/store/compatibility.h"
#include "node/store/liveness.h"
#include "node/store/storage_view.h"
#include "placement/constraint.h"
#include "placement/eligibility.h"
#include "state/swarm_import.h"

namespace kith {
namespace {

/// Where so many that are alive do not start a slot, one more would not either; and every node that
/// has a place watches the slot.
constexpr uint32_t kLastPlace = 16;
constexpr uint32_t kMostPlanned = 100;

/// Whether a copy that `node` has may go on there, though none would be placed there now.
bool may_keep(const NodeView& node, const ServiceSpec& spec) {
  PlacementView alone;
  alone.nodes = {node};
  return Eligibility(alone).of(spec).holds.front() != 0 && !too_small(node, spec.reservations);
}

void add_tunnels(const MeshRecord& mesh, NodeView& node) {
  node.cannot_encrypt = mesh.fault;
  node.encrypts_all = mesh.encrypts_all || mesh.stage == EncryptionStage::kUndecided;
  node.cut_off = mesh.cut_off && node.ready;
  if (!node.cut_off) return;
  node.ready = false;
  node.held_down = true;
}

}  // namespace

NodeView node_view(const RosterDoc& doc, const NodeInfo* info, Liveness liveness) {
  NodeView node;
  node.id = doc.node;
  node.name = info != nullptr ? info->name : doc.name;
  node.liveness = liveness;
  node.address = info != nullptr ? info->host_address : std::string();
  node.availability = doc.availability;
  node.enrolled = doc.enrolled;
  if (info == nullptr) {
    node.ready = false;
    node.runs_tasks = false;
    node.labels = doc.labels;
    return node;
  }
  node.ready = info->ready;
  node.held_down = info->held_down;
  if (info->hands_over) node.availability = Availability::kDrain;
  node.runs_tasks = info->engine.present && info->engine.up;
  node.labels = info->labels;
  for (const auto& [key, value] : doc.labels) node.labels[key] = value;
  node.engine = info->engine;
  node.nano_cpus = info->nano_cpus;
  node.memory_bytes = info->memory_bytes;
  node.generic = count_reservable(info->generic);
  node.weight = info->weight;
  node.invites = info->invites;
  node.stable = info->stable;
  for (const Unfit& verdict : info->devices)
    if (!verdict.cause.empty())
      node.lacks_device[verdict.set] = {{verdict.set, 0, {}}, node.id, 0, verdict.cause};
  return node;
}

const TaskRecord* running_task(const Catalog& catalog, const std::string& service,
                               const NodeId& node) {
  const TaskRecord* newest = nullptr;
  catalog.tasks_by_slot()->each_of(service, [&](const TaskIndex::Entry& entry) {
    const TaskRecord& task = *entry.record;
    if (task.node != node || !present(task) || task.state != TaskState::kRunning) return;
    // Of several slots always the same one.
    if (newest == nullptr || (task.slot == newest->slot && outranks(task, *newest))) newest = &task;
  });
  return newest;
}

std::set<NodeId> seen_nodes_of(const ServiceDoc& service, const Catalog& catalog,
                               const Work& work) {
  return nodes_of(service, *catalog.tasks_by_slot(),
                  [&](const TaskIndex::Entry& copy) { return !work.hidden(copy.record->node); });
}

bool Work::hidden(const NodeId& node) const {
  const auto at = liveness_->find(node);
  return at == liveness_->end() || at->second == Liveness::kDead || at->second == Liveness::kLeft;
}

NodeId Work::first_member() const {
  const auto first = std::ranges::find_if(
      nodes(), [](const NodeView& node) { return is_reachable(node) && !node.witness; });
  return first == nodes().end() ? NodeId{} : first->id;
}

const TaskRecord* Work::awaited(const ServiceDoc& service, const SlotKey& slot,
                                const Catalog& catalog) const {
  if (!waits_for_host(service) || is_scheduled(service.spec)) return nullptr;
  const TaskRecord* last = nullptr;
  for (const TaskIndex::Entry& entry : catalog.tasks_by_slot()->of(slot)) {
    const TaskRecord& copy = *entry.record;
    if (copy.service_id != service.id || !present(copy)) continue;
    if (!hidden(copy.node)) return nullptr;
    if (last == nullptr || outranks(copy, *last)) last = &copy;
  }
  return last;
}

Work::Work(const NodeId& self, std::shared_ptr<RingMemory> rings)
    : self_(self), placer_({}, std::move(rings)), assignment_(&placer_.assignment()) {}

/// Adds to `touched` those whose liveness is another.
void Work::settle_liveness(const Catalog& catalog, const Swim& swim, std::set<NodeId>& touched) {
  const auto differs = [&](const NodeId& id) {
    const Catalog::Witness* witness = catalog.witness(id);
    if (witness == nullptr && !catalog.roster().contains(id)) return liveness_->erase(id);
    const Liveness liveness = witness == nullptr  ? liveness_of(swim.find(id), self_)
                              : witness->sight.up ? Liveness::kAlive
                                                  : Liveness::kDead;
    return std::exchange((*liveness_)[id], liveness) != liveness;
  };
  for (const NodeId& id : touched) differs(id);
  swim.each_changed(std::exchange(swim_changes_, swim.changes()), [&](const Member& member) {
    if (differs(member.id)) touched.insert(member.id);
  });
}

/// The first node with a role changes all others, and so does the last one that loses it. A host
/// name of Swarm can take any other node's name.
void Work::settle_roles(const Catalog& catalog, std::set<NodeId>& touched) {
  const bool had_none = with_roles_.empty();
  for (const NodeId& id : touched)
    if (const auto entry = catalog.roster().find(id);
        entry != catalog.roster().end() && entry->second.labels.contains(kSwarmRoleLabel))
      with_roles_.insert(id);
    else
      with_roles_.erase(id);
  const auto swarm_name = [](const std::map<std::string, std::string>& labels) {
    return labels.contains(kSwarmHostnameLabel) ? labels.at(kSwarmHostnameLabel) : "";
  };
  const auto renamed = [&](const NodeId& id) {
    const auto known = placer_.find(id);
    const auto entry = catalog.roster().find(id);
    return (known ? swarm_name(nodes()[*known].labels) : "") !=
               (entry != catalog.roster().end() ? swarm_name(entry->second.labels) : "") ||
           (known && with_roles_.contains(id) && nodes()[*known].name != catalog.name_of(id));
  };
  if (had_none != with_roles_.empty() || (!had_none && std::ranges::any_of(touched, renamed)))
    for (const auto& [id, entry] : catalog.roster()) touched.insert(id);
}

void Work::tell_of_nodes(const std::set<NodeId>& ids, const Catalog& catalog, Instant now) {
  std::vector<NodeView> nodes;
  nodes.reserve(ids.size());
  std::vector<NodeView> imported;
  if (!ids.empty())
    for (const NodeId& id : with_roles_)
      imported.push_back(node_view(catalog.roster().at(id), catalog.info(id), Liveness::kAlive));
  for (const NodeId& id : ids) {
    if (const Catalog::Witness* witness = catalog.witness(id)) {
      RosterDoc stand_in;
      stand_in.node = id;
      nodes.push_back(node_view(stand_in, catalog.info(id), liveness_->at(id)));
      nodes.back().witness = true;
      nodes.back().other_side = witness->sight.other_side;
      continue;
    }
    const auto entry = catalog.roster().find(id);
    if (entry == catalog.roster().end()) {
      placer_.remove_node(id);
      continue;
    }
    nodes.push_back(node_view(entry->second, catalog.info(id), liveness_->at(id)));
    nodes.back().expected = volume_hosts_.expect(nodes.back(), catalog.info(id), now);
    if (is_incompatible(catalog, id)) nodes.back().ready = false;
    if (!with_roles_.empty()) nodes.back().role = labelled_role(nodes.back());
    for (const NodeView& other : imported)
      nodes.back().name_taken |= takes_name(other, nodes.back());
    if (const MeshRecord* mesh = catalog.mesh(id)) add_tunnels(*mesh, nodes.back());
    if (defective(Defect::kPlacementOfSelf) && id == self_) nodes.back().weight *= 2;
  }
  placer_.set_nodes(std::move(nodes));
}

void Work::tell_of_tasks(const NodeId& id, const Catalog& catalog) {
  std::vector<std::shared_ptr<const TaskRecord>> seated;  // ordered by task id, as those before
  const auto tasks = catalog.tasks().find(id);
  const bool any = tasks != catalog.tasks().end() && !tasks->second.empty();
  lost_.erase(id);
  if (any && hidden(id))
    lost_.insert(id);
  else if (any)
    for (const auto& [task, said] : tasks->second)
      if (present(*said.record)) seated.push_back(said.record);
  auto& before = seated_[id];
  const auto at = [](const auto& records, const TaskRecord& task) {
    const auto found = std::ranges::lower_bound(
        records, task.id, {}, [](const auto& record) -> const std::string& { return record->id; });
    return found != records.end() && (*found)->id == task.id ? found->get() : nullptr;
  };
  for (const auto& task : before)
    if (const TaskRecord* now = at(seated, *task); now == nullptr || now->slot != task->slot)
      placer_.remove_seat(task->slot, id, stable_hash(task->id));
  for (const auto& task : seated)
    if (at(before, *task) != task.get())
      placer_.set_seat({task->slot, id, task->service_id, task->generation, task->term,
                        healthy(*task), task->moving, task->created, stable_hash(task->id),
                        task->exclusive_volumes, task->provisional, task->moved.setbacks});
  before = std::move(seated);
  if (before.empty()) seated_.erase(id);

  const auto refusals = catalog.refusals().find(id);
  if (const auto refused = refused_.extract(id))
    for (const SlotKey& slot : refused.mapped())
      if (refusals == catalog.refusals().end() || !refusals->second.contains(slot))
        placer_.remove_refusal(slot, id);
  if (refusals == catalog.refusals().end()) return;
  for (const auto& [slot, refusal] : refusals->second) {
    placer_.set_refusal({slot, id, refusal.generation, refusal.reason});
    refused_[id].push_back(slot);
  }
}

void Work::tell_of_service(const std::string& name, const Catalog& catalog) {
  const auto at = catalog.services().find(name);
  const auto before = services_.find(name);
  const bool gone = at == catalog.services().end();
  if (before != services_.end() && (gone || at->second->id != before->second->id)) {
    placer_.remove_service(before->second->id);
    services_.erase(before);
    ruled_out_.erase(name);
  } else if (const auto node = placer_.find(self_); node && before != services_.end()) {
    const std::vector<std::string>& was = before->second->spec.constraints;
    if (was != at->second->spec.constraints && !first_unmet(was, nodes()[*node]))
      ruled_out_.insert(name);
  }
  if (gone) return;
  ServiceDoc limited = storage_.limited(*at->second);
  limited.spec.storage.kept = volume_hosts_.kept(name);
  limited.spec.storage.kept_written = volume_hosts_.written(name);
  for (const auto& [slot, host] : limited.spec.storage.kept)
    if (const auto doc = catalog.storage().find(host); doc != catalog.storage().end())
      limited.spec.storage.kept_names[host] = doc->second->name;
  placer_.set_service(std::move(limited));
  services_[name] = at->second;
}

/// Adds to `news` the services that placement has to see again.
void Work::replan_storage(const Catalog& catalog, Catalog::News& news, bool members_changed) {
  if (catalog.storage_needs().empty() && storage_.services.empty()) return;
  const auto planned = [&](const std::string& name) { return storage_.services.contains(name); };
  const bool layout_changed =
      std::exchange(layout_changes_, catalog.layout_changes()) != catalog.layout_changes();
  if (!members_changed && !layout_changed && !news.storage &&
      std::ranges::none_of(news.tasks_of, planned))
    return;
  const StoragePlan before = std::exchange(storage_, plan_storage(storage_view(catalog, nodes())));
  const auto same_homes = [](const auto& a, const auto& b) {
    return a.first == b.first && a.second.home == b.second.home &&
           a.second.tentative == b.second.tentative;
  };
  for (const auto& [name, now] : storage_.services)
    if (const ServiceStorage* was = before.find(name);
        was == nullptr || was->limits != now.limits ||
        !std::ranges::equal(was->slots, now.slots, same_homes))
      news.services.insert(name);
  for (const auto& [name, was] : before.services)
    if (!planned(name)) news.services.insert(name);
  ++changes_;
}

bool Work::may_start(const SlotKey& slot, const Catalog& catalog) const {
  const auto needs = catalog.storage_needs().find(slot.service);
  const ServiceStorage* storage = storage_.find(slot.service);
  if (storage == nullptr) return needs == catalog.storage_needs().end();
  if (!storage->allows(slot.index, self_)) return false;
  return needs == catalog.storage_needs().end() ||
         std::ranges::all_of(needs->second->partners, [&](const std::string& partner) {
           return running_task(catalog, partner, self_) != nullptr;
         });
}

void Work::update(const Catalog& catalog, Catalog::News news, const Swim& swim, bool calm,
                  Instant now) {
  const bool members_changed =
      swim_changes_ != swim.changes() || std::ranges::any_of(news.nodes, [&](const NodeId& id) {
        return catalog.witness(id) != nullptr;
      });
  volume_hosts_.overdue(now, news.nodes);
  for (const NodeView& node : nodes())  // the feature that it lacks may be out of use
    if (!node.ready && !news.services.empty()) news.nodes.insert(node.id);
  settle_roles(catalog, news.nodes);
  settle_liveness(catalog, swim, news.nodes);
  tell_of_nodes(news.nodes, catalog, now);
  const uint64_t unplanned = changes_;
  replan_storage(catalog, news, members_changed);
  if (news.storage || !news.services.empty() || changes_ != unplanned)
    volume_hosts_.update(catalog, storage_, news.services);
  for (const NodeId& node : news.nodes) tell_of_tasks(node, catalog);
  for (const std::string& service : news.services) tell_of_service(service, catalog);
  std::erase_if(ruled_out_, [&](const std::string& name) {
    const auto node = placer_.find(self_);
    return !node || !first_unmet(services_.at(name)->spec.constraints, nodes()[*node]);
  });
  const bool same = std::exchange(placed_, placer_.changes()) == placer_.changes();
  if (same && calm == calm_) return;
  ++changes_;
  calm_ = calm;
  assignment_ = &placer_.assignment();
  mine_.clear();
  unseated_.clear();
  for (const auto& [name, targets] : assignment_->services)
    for (const SlotTarget& slot : targets.slots) {
      if (slot.target == self_) mine_.push_back(&slot);
      if (!slot.seated && !slot.move) unseated_.push_back(&slot);
    }
  track_vacancies(catalog, now);
  moves_.clear();
  if (calm && !assignment_->services.empty()) moves_ = rebalance(view(), *assignment_);
}

void Work::track_vacancies(const Catalog& catalog, Instant now) {
  const auto before = std::exchange(vacancies_, {});
  for (const SlotTarget* slot : unseated_) {
    const auto service = catalog.services().find(slot->slot.service);
    if (service == catalog.services().end()) continue;
    Vacancy vacancy{slot->target, service->second->generation, now, now};
    if (const auto was = before.find(slot->slot);
        was != before.end() && was->second.generation == vacancy.generation) {
      vacancy.pending_since = was->second.pending_since;
      if (was->second.target == vacancy.target) vacancy.since = was->second.since;
    }
    vacancies_.emplace_hint(vacancies_.end(), slot->slot, vacancy);
  }
}

Instant Work::vacant_since(const SlotKey& slot) const {
  const auto at = vacancies_.find(slot);
  return at == vacancies_.end() ? kNever : at->second.since;
}

Instant Work::pending_since(const SlotKey& slot) const {
  const auto at = vacancies_.find(slot);
  return at == vacancies_.end() ? kNever : at->second.pending_since;
}

std::vector<Move> Work::planned_moves() const {
  return rebalance(view(), assignment(), {kMostPlanned, kMostPlanned, true});
}

std::vector<Move> Work::automatic_moves() const {
  PlacementView later = view();
  for (NodeView& node : later.nodes) node.stable = kMaxSetbacks + 1;
  return rebalance(later, assignment(), {kMostPlanned, kMostPlanned});
}

bool Work::at_rest() const {
  return calm_ && moves_.empty() && std::ranges::none_of(view().seats, &Seat::moving);
}

/// Of what a host cannot have twice: its ports and devices.
bool Work::has_room_for_another(const ServiceSpec& spec, uint32_t node) const {
  Demand demand(spec);
  if (demand.ports.empty() && demand.resources.generic.empty()) return true;
  demand.resources.nano_cpus = demand.resources.memory_bytes = 0;
  return lacks(nodes()[node], assignment().use[node], demand, {}) == Lack::kNothing;
}

/// Some host would fit that only boots, or whose engine does; what is moved by hand waits for the
/// dead, too.
bool Work::waits_for_others(const ServiceSpec& spec) const {
  PlacementView later;
  later.nodes = nodes();
  std::vector<uint32_t> coming;
  for (uint32_t i = 0; i < later.nodes.size(); ++i) {
    NodeView& node = later.nodes[i];
    const bool away = node.liveness == Liveness::kDead && spec.failover == Failover::kManual;
    if ((node.ready && node.runs_tasks && !away) || too_small(node, spec.reservations)) continue;
    if (away) node.liveness = Liveness::kAlive;
    node.ready = true;
    node.runs_tasks = node.engine.present;
    coming.push_back(i);
  }
  Eligibility eligibility(later);
  const Candidates& candidates = eligibility.of(spec);
  return std::ranges::any_of(coming, [&](uint32_t i) { return candidates.bar[i] == Bar::kNone; });
}

std::optional<std::string> Work::unmet_constraint(const SlotTarget& slot,
                                                  const ServiceSpec& spec) const {
  if (!slot.move || !slot.target.none()) return std::nullopt;
  // Its labels and its platform are known only while its engine is up.
  const auto node = placer_.find(self_);
  if (!node || !nodes()[*node].runs_tasks) return std::nullopt;
  return first_unmet(spec.constraints, nodes()[*node]);
}

/// Whether this node's task stops although no other node can run the slot. As in Swarm, an update
/// with a mistyped constraint stops only its first batch, and nothing if it is start-first.
bool Work::constraint_stops(const SlotTarget& slot, const ServiceDoc& doc) const {
  if (!unmet_constraint(slot, doc.spec)) return false;
  if (slot.waiting == Waiting::kNoSuitableNode && waits_for_others(doc.spec)) return false;
  if (!ruled_out_.contains(doc.name) || is_job(doc.spec)) return true;
  const UpdateConfig& update = doc.spec.update;
  return !update.start_first && (update.parallelism == 0 || slot.slot.index <= update.parallelism);
}

/// A copy under a lease ends before the next begins. Of those that new constraints send away, only
/// as many go at a time as an update would take, the first slots first.
bool Work::may_make_way(const SlotKey& slot, const ServiceDoc& doc, const TaskIndex& tasks) const {
  const auto served = [&](const SlotKey& key) {
    return std::ranges::any_of(tasks.of(key), [&](const TaskIndex::Entry& copy) {
      return copy.record->service_id == doc.id && healthy(*copy.record) &&
             !hidden(copy.record->node);
    });
  };
  const auto under_way = [&](const SlotTarget& other) {
    if (other.target.none()) return false;
    if (served(other.slot)) return other.move && other.slot < slot;
    std::vector<const TaskRecord*> records;
    for (const TaskIndex::Entry& copy : tasks.of(other.slot)) records.push_back(copy.record.get());
    return !finished(doc, other.slot, doc.generation, records);
  };
  if (!served(slot)) return true;
  const uint64_t most = rollout_config(doc).parallelism;
  const auto& slots = assignment().services.at(doc.name).slots;
  return most == 0 || std::cmp_less(std::ranges::count_if(slots, under_way), most);
}

NodeId Work::carried_from(const SlotTarget& slot) const {
  if (!slot.move || slot.target.none()) return {};
  const NodeId host = volume_hosts_.kept_on(slot.slot);
  const auto node = placer_.find(host);
  const bool drained = node && nodes()[*node].availability == Availability::kDrain;
  const bool stays = drained || (volume_hosts_.written(slot.slot.service) && slot.target != host);
  return stays && !hidden(host) && services_.at(slot.slot.service)->spec.replicas == 1 ? host
                                                                                       : NodeId{};
}

SlotFacts Work::facts_of(const SlotTarget& slot, const ServiceDoc& doc, const TaskIndex& tasks) {
  const ServiceSpec& spec = doc.spec;
  SlotFacts facts;
  facts.target = slot.target;
  const NodeId kept = volume_hosts_.kept_on(slot.slot);
  const bool with_volumes = !kept.none() && (kept == slot.target || kept == slot.waits_for);
  // Who comes next matters only while no copy is present: the search is dear.
  if (slot.target == self_)
    facts.place = 0;
  else if (!slot.seated && !slot.move && !with_volumes)
    facts.place = placer_.place(slot.slot, self_, kLastPlace);
  facts.pinned = spec.failover == Failover::kPinned || spec.failover == Failover::kManual;
  facts.all_refused = slot.all_refused;
  const bool nowhere = slot.waiting == Waiting::kNoSuitableNode;
  const bool outgrew_home = slot.outgrown && slot.waits_for == self_;
  facts.elsewhere = nowhere || outgrew_home || (!slot.target.none() && slot.target != self_);
  facts.outgrown = slot.outgrown;
  // What may run nowhere else ends with its node's drain; of a pinned one the home must be known
  // without it.
  const bool at_home =
      slot.waiting == Waiting::kHomeAway && slot.waits_for == self_ &&
      (doc.homes.contains(slot.slot.index) || storage_.find(doc.name) != nullptr || with_volumes);
  const auto node = placer_.find(self_);
  const bool drained = node && nodes()[*node].availability == Availability::kDrain;
  // It serves while a move copies its data, after which the set evicts it.
  const CopySet* set = nowhere ? storage_.copy_set_of(slot.slot) : nullptr;
  const bool copying = set != nullptr && set->transfer && set->since.empty();
  if (drained && (nowhere || at_home) && !copying)
    facts.evicted = at_home || !waits_for_others(spec);
  if (!copying && constraint_stops(slot, doc)) facts.evicted = true;
  facts.alone = node && (spec.update.start_first || spec.rollback.start_first) &&
                !has_room_for_another(spec, *node);
  // With another policy or with standby copies, a user, a lease or the data decides.
  const auto duplicate = [&](const TaskIndex::Entry& other) {
    return other.record->node != self_ && present(*other.record);
  };
  facts.contested = node && spec.failover == Failover::kEager &&
                    std::ranges::any_of(tasks.of(slot.slot), duplicate) &&
                    storage_.copy_set_of(slot.slot) == nullptr && may_keep(nodes()[*node], spec);
  // `kith move` has sent a manual slot with storage here, away from a host that may be dead.
  const ServiceStorage* storage = storage_.find(doc.name);
  if (storage != nullptr && storage->sent && slot.target == self_ && !slot.seated)
    facts.move_to = self_;
  // What a drained node runs of a job ends before it starts elsewhere: not the two at one time.
  if (slot.move && is_job(spec))
    facts.evicted = true;
  else if (slot.move && carried_from(slot).none() &&
           (!needs_lease(doc) || drained || slot.outgrown || may_make_way(slot.slot, doc, tasks)))
    facts.move_to = slot.target;
  return facts;
}

Situation Work::situation(const Catalog& catalog, Epoch epoch,
                          const std::vector<SlotKey>& concerns) {
  Situation out;
  out.services = catalog.services();
  out.rollouts = catalog.rollouts();
  out.nodes = liveness_;
  out.tasks = catalog.tasks_by_slot();
  out.epoch = epoch;
  const auto speak_of = [&](const SlotTarget* slot) {
    if (slot == nullptr || (!slot->slot.node.none() && slot->slot.node != self_)) return;
    const auto doc = catalog.services().find(slot->slot.service);
    if (doc == catalog.services().end()) return;
    const auto [at, fresh] = out.slots.try_emplace(slot->slot);
    if (fresh) at->second = facts_of(*slot, *doc->second, *out.tasks);
  };
  for (const SlotTarget* slot : mine_) speak_of(slot);
  for (const SlotTarget* slot : unseated_) speak_of(slot);
  for (const SlotKey& slot : concerns) speak_of(assignment().find(slot));
  for (const Move& move : moves_) {
    speak_of(assignment().find(move.slot));
    if (const auto at = out.slots.find(move.slot); at != out.slots.end())
      at->second.move_to = move.to;
  }
  // A node that is not enrolled, or not any more, enrols first and is judged then.
  const auto me = placer_.find(self_);
  for (const auto& [name, doc] : out.services) {
    if (!is_global(doc->spec)) continue;
    const SlotKey slot{name, 0, self_};
    speak_of(assignment().find(slot));
    // Not asked for any more: this node is drained, or does not fit. One that boots or is paused
    // has no slot either, until the copy that it is about to adopt is on record.
    if (me && !out.slots.contains(slot) && !may_keep(nodes()[*me], doc->spec))
      out.slots[slot].evicted = true;
  }
  if (!storage_.services.empty())
    for (auto& [slot, facts] : out.slots) {
      facts.unstartable = !may_start(slot, catalog);
      const CopySet* set = storage_.copy_set_of(slot);
      // On a host that shuts down it waits for no other host, since its last writes come next.
      const NodeInfo* info = catalog.info(self_);
      const bool ends = info != nullptr && info->hands_over && facts.elsewhere;
      if (set != nullptr && (set->evicts(self_) || (ends && facts.target.none())))
        facts.evicted = true;
    }
  return out;
}

}  // namespace kith
