#include "node/queries.h"

#include <algorithm>
#include <tuple>

#include "base/hash.h"
#include "base/time_text.h"
#include "engine/plan.h"
#include "engine/rollout.h"
#include "node/controller.h"
#include "node/edits/edit_ports.h"
#include "node/edits/restore.h"
#include "node/edits/restored_data.h"
#include "node/peers/peers.h"
#include "node/service_index.h"
#include "node/store/disk_queue.h"
#include "node/store/failover_input.h"
#include "node/store/keys.h"
#include "node/store/moves.h"
#include "node/store/replica.h"
#include "node/store/voter_presence.h"
#include "overlay/plan/address_plan.h"
#include "placement/explain.h"
#include "projects/hosts/unit_request.h"
#include "state/ingress.h"
#include "state/job.h"

namespace kith {
namespace {

constexpr uint64_t kUnwrittenIndex = 1;

TaskRecord pending_task(const ServiceDoc& doc, const SlotKey& slot) {
  TaskRecord task;
  // The same id in every answer of every node, until the slot gets a copy.
  const std::string seed = doc.id + slot.text() + std::to_string(doc.generation);
  task.id = docker_id_from(as_bytes(seed));
  task.slot = slot;
  task.node = slot.node;
  task.service_id = doc.id;
  task.generation = doc.generation;
  task.state = TaskState::kPending;
  task.image = doc.spec.image;
  task.message = kUnscheduledMessage;
  return task;
}

/// A wait begins when this agent sees the slot without a task. The wait that it finds at its start
/// is older, and is dated by the records if they tell how it began.
void date_wait(const Context& ctx, const ServiceDoc& doc, TaskRecord& task) {
  constexpr Duration kCatchUp = std::chrono::minutes(1);
  const TaskRecord* last = nullptr;
  for (const TaskIndex::Entry& entry : ctx.catalog.tasks_by_slot()->of(task.slot)) {
    const TaskRecord& record = *entry.record;
    // Clients order a slot's tasks by their creation, whatever the hosts' clocks say.
    task.created.ms = std::max(task.created.ms, std::min(record.created.ms, INT64_MAX - 1) + 1);
    if (last == nullptr || outranks(record, *last)) last = &record;
  }
  const bool has_run =
      doc.homes.contains(task.slot.index) && !doc.storage.tentative.contains(task.slot.index);
  const bool recorded = last == nullptr ? !has_run : !present(*last);
  const Instant seen = ctx.work.pending_since(task.slot);
  if (seen == kNever || (recorded && seen < ctx.life.started + kCatchUp)) {
    task.since = last == nullptr ? doc.updated : std::max(doc.updated, last->since);
  } else {
    const auto ago = std::chrono::duration_cast<std::chrono::milliseconds>(ctx.now.mono - seen);
    task.since = {ctx.now.wall.ms - ago.count()};
  }
  task.created = std::max(task.created, task.since);
}

/// The entries of a map by service: that of `only`, or all if it is empty.
template <class Map>
auto all_or_one(const Map& map, const std::string& only) {
  struct Entries {
    typename Map::const_iterator first, last;
    [[nodiscard]] auto begin() const { return first; }
    [[nodiscard]] auto end() const { return last; }
  };
  return only.empty() ? Entries{map.begin(), map.end()}
                      : Entries{map.lower_bound(only), map.upper_bound(only)};
}

ServiceEntry service_entry(const Context& ctx, ServiceIndex& index, const ServiceDoc& doc) {
  ServiceEntry out{doc, index_of(ctx.store.docs(), service_key(doc.name)), index.addresses(doc.id),
                   present_rollout(ctx.catalog.rollouts(), doc)};
  // A home is written down only after its slot has run, or never if it was chosen before.
  if (const ServiceStorage* storage = ctx.work.storage().find(doc.name))
    for (const auto& [number, slot] : storage->slots) {
      if (slot.tentative) continue;
      out.doc.homes[number] = slot.home;
      out.doc.storage.tentative.erase(number);
    }
  return out;
}

/// The reachable node that has been a member longest, and that runs tasks if any does. Nodes that
/// reach each other agree on it, and a new node never displaces it.
void mark_leader(std::vector<NodeEntry>& nodes) {
  const auto leader = std::ranges::min_element(nodes, {}, [](const NodeEntry& node) {
    const NodeView& view = node.view;
    return std::tuple(view.witness, view.liveness > Liveness::kSuspect, !view.runs_tasks,
                      view.availability == Availability::kDrain,
                      node.version_index == kUnwrittenIndex, view.enrolled, view.id);
  });
  if (leader != nodes.end()) leader->leader = true;
}

/// Slots of a job that have completed, of which no record is left: their hosts were removed, or
/// have lost what they knew. A client that counts them is to see them all.
void add_completed(const Catalog& catalog, const std::string& only,
                   std::vector<TaskRecord>& tasks) {
  std::set<std::pair<std::string, SlotKey>> shown;
  for (const TaskRecord& task : tasks)
    if (task.state == TaskState::kComplete)
      shown.emplace(task.service_id + std::to_string(task.generation), task.slot);
  for (const auto& [name, doc] : all_or_one(catalog.services(), only)) {
    if (!is_job(doc->spec) || !doc->run) continue;
    const auto add = [&](const SlotKey& slot) {
      if (!completed(*doc, slot) || !wants(*doc, slot) ||
          shown.contains({doc->id + std::to_string(doc->generation), slot}))
        return;
      TaskRecord task = pending_task(*doc, slot);
      task.state = TaskState::kComplete;
      task.desired = TaskState::kShutdown;
      task.message = "finished";
      task.created = task.since = doc->run->last;
      tasks.push_back(std::move(task));
    };
    for (const uint32_t index : doc->run->stable.indexes) add({name, index, {}});
    if (doc->run->stable.nodes.empty()) continue;
    for (const auto& [node, entry] : catalog.roster()) add({name, 0, node});
  }
}

/// The task on a failed host that a slot's manual failover waits for. One that waits for its data
/// has the reason of its placement instead.
const TaskRecord* awaited_task(const Context& ctx, const ServiceDoc& service,
                               const SlotTarget& slot) {
  return slot.waiting == Waiting::kHomeAway && service.spec.failover != Failover::kPinned
             ? nullptr
             : ctx.work.awaited(service, slot.slot, ctx.catalog);
}

/// Short ones first: the stock client shows no more than 30 letters of it.
std::string waiting_words(const Context& ctx, const SlotTarget& slot, const TaskRecord& last) {
  const Catalog& catalog = ctx.catalog;
  // A standby is no target until a user has promoted its copy.
  if (const CopySet* set = ctx.work.storage().copy_set_of(slot.slot);
      slot.target.none() && set != nullptr && set->waits.lasting())
    return set->waits.text();
  if (const ServiceStorage* storage = ctx.work.storage().find(slot.slot.service);
      storage != nullptr && storage->waits.code == ReasonCode::kWriterUnreachable)
    return storage->waits.text();
  const std::string waits = "waits for " + catalog.name_of(last.node);
  if (slot.target.none()) return waits + "; no other host can run it";
  return waits + "; " + Subject::of(slot.slot).move_command(catalog.name_of(slot.target)) +
         " runs it elsewhere (its failover is manual), without the data that is only on that host";
}

/// The last copy of a slot that has ended for good; null: it has not.
const TaskRecord* ended_copy(const Catalog& catalog, const ServiceDoc& service, const SlotKey& slot,
                             const std::set<NodeId>& nodes) {
  std::vector<const TaskRecord*> records;
  const TaskRecord* last = nullptr;
  for (const TaskIndex::Entry& entry : catalog.tasks_by_slot()->of(slot)) {
    const TaskRecord* copy = entry.record.get();
    records.push_back(copy);
    if (copy->service_id == service.id && (last == nullptr || outranks(*copy, *last))) last = copy;
  }
  const bool as_new = finished(service, slot, service.generation, records);
  const bool as_old = finished(service, slot, settled_generation(service), records);
  // slot_open takes time linear in the replicas, so it is asked only where it decides.
  if (as_new == as_old) return as_new ? last : nullptr;
  return slot_open(service, catalog.rollout_of(service), slot, nodes) == as_new ? last : nullptr;
}

std::string ended_words(const Catalog& catalog, const TaskRecord& last) {
  const std::string where = catalog.name_of(last.node);
  if (last.state == TaskState::kComplete) return "has completed on " + where;
  return "has failed on " + where + ", and its restart policy does not start it again";
}

std::string seat_note(const TaskRecord& task) {
  std::string note = "term " + std::to_string(task.term);
  if (healthy(task)) note += ", healthy";
  if (task.moving) note += ", moving here";
  if (task.ask != 0) note += ", waiting to stop in favour of another task";
  if (task.backing_off) note += ", " + task.message;
  return note;
}

bool is_ipv6(const std::string& address) {
  return address.find(':') != std::string::npos;
}

/// In Swarm's words a container whose health is not known yet is still starting.
TaskRecord as_shown(TaskRecord task) {
  if (task.state == TaskState::kRunning && task.health == Health::kStarting)
    task.state = TaskState::kStarting;
  return task;
}

/// By slot, the newest first. `pending` is in that order already.
std::vector<TaskRecord> in_listing_order(std::vector<TaskRecord> recorded,
                                         std::vector<TaskRecord> pending) {
  const auto before = [](const TaskRecord& a, const TaskRecord& b) {
    return std::tie(a.slot, b.created, a.id) < std::tie(b.slot, a.created, b.id);
  };
  // Records are large: order their addresses, and move each once.
  std::vector<TaskRecord*> order;
  for (TaskRecord& task : recorded) order.push_back(&task);
  std::ranges::sort(order,
                    [&](const TaskRecord* a, const TaskRecord* b) { return before(*a, *b); });
  std::vector<TaskRecord> merged;
  merged.reserve(recorded.size() + pending.size());
  auto next = pending.begin();
  for (TaskRecord* task : order) {
    while (next != pending.end() && before(*next, *task)) merged.push_back(std::move(*next++));
    merged.push_back(std::move(*task));
  }
  std::move(next, pending.end(), std::back_inserter(merged));
  return merged;
}

/// Empty unless storage is why the slot does not start.
std::string storage_wait(const Context& ctx, const SlotTarget& slot) {
  const ServiceStorage* storage = ctx.work.storage().find(slot.slot.service);
  if (storage == nullptr) return {};
  if (const auto lack = storage->lacks.find(slot.target); lack != storage->lacks.end())
    return lack->second;
  return slot.target.none() ? storage->wait_of(slot.slot.index).text() : "";
}

std::string controllers_words(const Context& ctx, const ServiceDoc& service, bool waits) {
  for (const auto& controller : ctx.controllers)
    if (std::string words = controller->explain(service, waits); !words.empty()) return words;
  return {};
}

/// Empty until the slot's target has had ample time to start a task.
std::string unstarted_words(const Context& ctx, const SlotTarget& slot) {
  constexpr Duration kStartOverdue = std::chrono::minutes(1);
  if (ctx.work.vacant_since(slot.slot) > ctx.now.mono - kStartOverdue) return {};
  const std::string host = ctx.catalog.name_of(slot.target);
  return host + " has not started it for over a minute; run `kith doctor` on " + host;
}

/// A user has removed the object after the conflict, so the overwritten change no longer matters.
bool removed_since(const Context& ctx, const Conflict& conflict) {
  if (conflict.won.author.none()) return false;
  const auto now = ctx.store.docs().find_any(conflict.lost.key);
  if (now == nullptr) return true;
  if (now->version == conflict.won) return false;
  if (now->deleted) return true;
  const auto subject = ctx.catalog.subject_of(conflict.lost.key);
  return subject && subject->type == "service" &&
         ctx.catalog.services().at(subject->name)->created > conflict.won.stamp.wall();
}

/// False while a record from before its agent's start says that a task runs. One that the node does
/// not publish again outlasts its new NodeInfo for a moment.
bool has_current_tasks(const Context& ctx, const NodeInfo& info, Epoch epoch) {
  if (info.inventory_epoch < epoch) return false;
  const auto own = ctx.catalog.tasks().find(info.node);
  if (info.inventory_size == 0 || own == ctx.catalog.tasks().end()) return true;
  return std::ranges::none_of(own->second, [&](const auto& task) {
    const Observed* record = ctx.store.observed().find(info.node, task_key(info.node, task.first));
    return task.second.record->state == TaskState::kRunning && record != nullptr &&
           record->epoch < info.inventory_epoch;
  });
}

/// Its host is dead, or has returned and not looked at it yet while another host has taken over.
bool is_lost(const Context& ctx, const TaskIndex::Entry& said) {
  const TaskRecord& task = *said.record;
  if (!present(task)) return false;
  if (ctx.work.hidden(task.node)) return true;
  const Member* member = ctx.members.find(task.node);
  if (member == nullptr || said.epoch >= member->epoch) return false;
  for (const TaskIndex::Entry& entry : ctx.catalog.tasks_by_slot()->of(task.slot))
    if (const TaskRecord& next = *entry.record; next.node != task.node && present(next) &&
                                                !next.moving && outranks(next, task) &&
                                                !ctx.work.hidden(next.node))
      return true;
  return false;
}

/// Both sides have made the ingress network by themselves, with the same settings.
bool is_same_ingress(const Context& ctx, const Conflict& conflict) {
  const Document* now = ctx.store.docs().find(conflict.lost.key);
  if (now == nullptr || now->key != network_key(kIngressNetwork)) return false;
  auto lost = network_from_json(conflict.lost.body);
  const auto kept = network_from_json(now->body);
  if (!lost || !kept) return false;
  lost->created = kept->created;
  return to_json(*lost) == to_json(*kept);
}

/// Two hosts have served a unit. The one that goes on writes again what it finds in Docker.
bool loses_no_choice(const Context& ctx, const Conflict& conflict) {
  if (is_same_ingress(ctx, conflict)) return true;
  const auto subject = ctx.catalog.subject_of(conflict.lost.key);
  if (!subject || subject->type != "service" || !ctx.catalog.services().contains(subject->name))
    return false;
  const ServiceSpec& spec = ctx.catalog.services().at(subject->name)->spec;
  const auto lost = service_from_json(conflict.lost.body);
  return lost && have_same_choices(spec, lost->spec);
}

/// The first object that an overwritten service uses, and that the cluster does not have.
std::optional<GoneObject> gone_object(const Context& ctx, const Document& lost) {
  if (!lost.key.starts_with("service/")) return std::nullopt;
  const auto service = service_from_json(lost.body);
  if (!service) return std::nullopt;
  if (const auto gone = gone_objects(service->spec, ctx.catalog); !gone.empty())
    return gone.front();
  // A name is that of a macvlan or ipvlan network, or of one that each host has by itself.
  for (const NetworkRef& ref : service->spec.networks)
    if (ctx.store.docs().removed(network_key(ref.target)))
      return GoneObject{"network", ref.target, false};
  return std::nullopt;
}

std::vector<std::string> users_of(const Context& ctx, const Document& lost) {
  const auto is_it = [&](const DataRef& ref) {
    if (data_key(ref.kind, ref.name) != lost.key || !overwritten_data(ref, ctx)) return false;
    const auto data = data_from_json(ref.kind, lost.body);
    return data && data->id == ref.id;
  };
  std::vector<std::string> out;
  for (const auto& [name, service] : ctx.catalog.services())
    if (std::ranges::any_of(service->spec.data, is_it)) out.push_back(name);
  return out;
}

}  // namespace

namespace query {

StatusReport status(const Context& ctx, const Peers& peers, Now now) {
  StatusReport report;
  report.cluster = ctx.setup.cluster;
  report.cluster_id = docker_id_from(as_bytes("cluster/" + ctx.setup.cluster));
  report.node_name = ctx.setup.name;
  report.node = ctx.self();
  report.epoch = ctx.setup.epoch;
  report.started = ctx.life.started_wall;
  report.docs_root = ctx.store.docs().root();
  report.health_multiplier = ctx.members.health_multiplier() - 1;
  report.counters = {
      {"documents", ctx.store.docs().size()},
      {"conflicts", ctx.store.docs().conflicts().size()},
      {"records_skipped", ctx.store.compatibility().skipped_count()},
      {"records_unreadable", ctx.catalog.unreadable().size()},
  };
  for (std::string& lost : lost_ports(ctx.catalog)) report.warn("port_clash", {}, std::move(lost));
  for (std::string& text : ctx.store.compatibility().warnings())
    report.warn_here("records_unreadable", {}, std::move(text));
  if (!ctx.life.synced)
    report.warn_here(
        "not_synced", {},
        "this host has not synced with the cluster yet, and starts or stops no task until it has",
        ctx.setup.name);
  if (ctx.members.present_count() <= 1)
    for (std::string& fault : peers.seed_faults())
      report.warn_here("seed_silent", {}, std::move(fault));
  if (ctx.keys.configured().id() != ctx.keys.ring().primary_id())
    report.notes.push_back(
        "the key in this host's configuration is not the cluster's current key (" +
        key_id_text(ctx.keys.ring().primary_id()) +
        "). The keyring in data_dir takes precedence, but a copy of this file admits no new host");
  if (!ctx.keys.damage().empty())
    report.warn_here("keyring_damaged", {},
                     "the keyring in data_dir was damaged (" + ctx.keys.damage() +
                         "): the configuration's key is used until another host sends the keyring");
  for (const auto& controller : ctx.controllers) controller->report(report);
  // Controllers know only the time of the last event.
  for (CopyEntry& copy : report.copies) copy.lag += now.mono - ctx.now.mono;
  for (ProjectCopyEntry& copy : report.project_copies)
    if (copy.lag) *copy.lag += now.mono - ctx.now.mono;
  // This host cannot store an alert either, so a warning that the others give too is the better
  // one.
  const bool others_warn = std::ranges::any_of(report.problems, [&](const Reason& one) {
    return one.code == ReasonCode::kCannotStore && one.host == ctx.setup.name;
  });
  if (!ctx.disk.fault().empty() && !others_warn)
    report.warn_here("data_dir_unwritable", {},
                     "changes are refused because data_dir cannot be written: " + ctx.disk.fault());
  if (ctx.members.isolated())
    report.warn_here(
        "cut_off", {},
        "most hosts became unreachable at once: this host may be cut off from the network");
  peers.report(report);
  for (const auto& [id, member] : ctx.members.members()) {
    if (!member.present()) continue;
    if (is_ipv6(member.address.host) != is_ipv6(ctx.setup.address.host))
      report.warn_here(
          "mixed_families", member.name,
          member.name + " is at " + member.address.host + " and this host at " +
              ctx.setup.address.host +
              ": UDP and overlay networks do not work between them. Use node.address to give every "
              "host an address of one family, IPv4 or IPv6");
    else if (member.stream_only)
      report.warn_here("udp_blocked", member.name,
                       "UDP between this host and " + member.name +
                           " seems to be blocked: open port " +
                           std::to_string(member.address.port) +
                           " for UDP too. If it is open, check node.address on both",
                       member.name);
  }
  const auto lost = std::ranges::count_if(ctx.store.docs().conflicts(), [&](const Conflict* one) {
    return one->reason != ConflictReason::kOlderThanHorizon && !removed_since(ctx, *one) &&
           !loses_no_choice(ctx, *one);
  });
  if (lost > 0)
    report.warn_here(
        "changes_overwritten", {},
        std::to_string(lost) + (lost == 1 ? " change was" : " changes were") +
            " overwritten by concurrent changes on other nodes. Restore or dismiss each with `kith "
            "conflicts`");
  if (!ctx.members.ready_allowed(now.mono))
    report.warn_here(
        "host_flapped", {},
        "this node flapped (it was declared dead repeatedly), so for now it gets only tasks that "
        "no other node can run",
        ctx.setup.name);
  return report;
}

std::vector<NodeEntry> nodes(const Context& ctx, Now now) {
  std::vector<NodeEntry> out;
  std::vector<NodeView> views = ctx.work.nodes();
  // A removal is acknowledged before the next reconcile pass.
  std::erase_if(views, [&](const auto& view) { return !is_enrolled(ctx, view.id); });
  if (!ctx.catalog.roster().contains(ctx.self())) {  // not enrolled yet: here all the same
    RosterDoc doc;
    doc.node = ctx.self();
    doc.name = ctx.setup.name;
    views.push_back(node_view(doc, ctx.catalog.info(ctx.self()), Liveness::kAlive));
  }
  std::set<uint64_t> relays;
  for (const auto& [node, mesh] : ctx.catalog.meshes())
    for (const MeshRecord::Relay& relay : mesh.relays) relays.insert(relay.via);
  for (const NodeView& view : views) {
    NodeEntry entry;
    entry.view = view;
    entry.self = view.id == ctx.self();
    if (const NodeInfo* info = ctx.catalog.info(view.id)) entry.info = *info;
    const Catalog::Witness* witness = ctx.catalog.witness(view.id);
    const std::string key = witness != nullptr ? witness->doc.key() : roster_key(view.id);
    const Document* document = ctx.store.docs().find(key);
    entry.version_index = document == nullptr ? kUnwrittenIndex : version_index(document->version);
    entry.since = ctx.life.started_wall;
    if (document != nullptr) {
      entry.created = document->version.stamp.wall();
      if (!document->ancestors.empty()) entry.created = document->ancestors.back().stamp.wall();
    }
    const auto note_since = [&](Instant since) {
      entry.since = {now.wall.ms -
                     (now.mono - std::min(since, now.mono)) / std::chrono::milliseconds(1)};
    };
    if (witness != nullptr) {
      entry.address = witness->sight.address;
      note_since(witness->sight.since);
    } else if (const Member* member = ctx.members.find(view.id)) {
      entry.address = member->address;
      if (entry.info && !has_current_tasks(ctx, *entry.info, member->epoch))
        entry.info->inventory_epoch = 0;
      if (const MeshRecord* mesh = ctx.catalog.mesh(view.id); !mesh || !mesh->behind_nat)
        entry.outside = member->address;
      else if (!mesh->advertise.empty() && mesh->advertise != kNoInbound)
        entry.outside = {mesh->advertise, member->address.port};
      note_since(member->since);
    }
    entry.relays = relays.contains(view.id.short_id());
    out.push_back(std::move(entry));
  }
  std::sort(out.begin(), out.end(), [](const NodeEntry& a, const NodeEntry& b) {
    return std::tie(a.view.name, a.view.id) < std::tie(b.view.name, b.view.id);
  });
  mark_leader(out);
  return out;
}

std::vector<ServiceEntry> services(const Context& ctx, ServiceIndex& index) {
  std::vector<ServiceEntry> out;
  out.reserve(ctx.catalog.services().size());
  for (const auto& [name, doc] : ctx.catalog.services())
    out.push_back(service_entry(ctx, index, *doc));
  return out;
}

std::vector<ServiceEntry> services_matching(const Context& ctx, ServiceIndex& index,
                                            std::string_view key) {
  std::vector<ServiceEntry> out;
  for (const std::string& name : index.matching(key))
    out.push_back(service_entry(ctx, index, *ctx.catalog.services().at(name)));
  return out;
}

std::vector<DataEntry> data(const Context& ctx, DataKind kind, std::string_view key) {
  std::vector<DataEntry> out;
  for (const auto& [at, doc] : ctx.catalog.data())
    if (doc->kind == kind && (doc->name == key || doc->id.starts_with(key)))
      out.push_back({doc, index_of(ctx.store.docs(), at)});
  return out;
}

std::vector<TaskRecord> tasks_matching(const Context& ctx, const TaskTest& wanted) {
  std::vector<TaskRecord> out;
  const Services& all = ctx.catalog.services();
  auto service = all.begin();  // both are ordered by the service's name
  ctx.catalog.tasks_by_slot()->each([&](const TaskIndex::Entry& entry) {
    const TaskRecord& record = *entry.record;
    while (service != all.end() && service->first < record.slot.service) ++service;
    const bool known = service != all.end() && service->second->id == record.service_id;
    if (wanted(record, known ? &service->second->spec : nullptr) && !is_lost(ctx, entry))
      out.push_back(as_shown(record));
  });
  return in_listing_order(std::move(out), {});
}

std::optional<TaskRecord> task(const Context& ctx, const std::string& id) {
  for (const auto& [node, tasks] : ctx.catalog.tasks())
    if (const auto found = tasks.find(id); found != tasks.end())
      return as_shown(*found->second.record);
  return std::nullopt;
}

std::vector<TaskRecord> tasks(const Context& ctx, bool lost, const std::string& only) {
  std::vector<TaskRecord> out;
  std::set<SlotKey> held;
  const auto add = [&](const TaskIndex::Entry& task) {
    const bool hidden = is_lost(ctx, task);
    if (hidden && !lost) return;
    if (present(*task.record) && !hidden) held.insert(held.end(), task.record->slot);
    out.push_back(as_shown(*task.record));
    if (hidden) out.back().desired = TaskState::kShutdown;
  };
  only.empty() ? ctx.catalog.tasks_by_slot()->each(add)
               : ctx.catalog.tasks_by_slot()->each_of(only, add);
  const auto assigned = all_or_one(ctx.work.assignment().services, only);
  size_t slots = 0;
  for (const auto& [name, targets] : assigned) slots += targets.slots.size();
  std::vector<TaskRecord> pending;
  pending.reserve(slots - std::min(slots, held.size()));
  std::optional<SlotExplainer> explainer;
  for (const auto& [name, targets] : assigned) {
    const auto doc = ctx.catalog.services().find(name);
    if (doc == ctx.catalog.services().end()) continue;
    const ServiceDoc& service = *doc->second;
    const std::set<NodeId> hosts = seen_nodes_of(service, ctx.catalog, ctx.work);
    for (const SlotTarget& slot : targets.slots) {
      if (held.contains(slot.slot) || is_scheduled(service.spec)) continue;
      if (ended_copy(ctx.catalog, service, slot.slot, hosts) != nullptr) continue;
      TaskRecord& task = pending.emplace_back(pending_task(service, slot.slot));
      date_wait(ctx, service, task);
      if (const TaskRecord* last = awaited_task(ctx, service, slot)) {
        task.error = waiting_words(ctx, slot, *last);
        task.waits = true;
      } else if (std::string wait = storage_wait(ctx, slot); !wait.empty()) {
        const Reason& reason = ctx.work.storage().find(name)->wait_of(slot.slot.index);
        task.error = std::move(wait);
        task.waits = slot.target.none() &&
                     (reason.lasting() || reason.code == ReasonCode::kGroupChoosingHost);
      } else if (slot.target.none() || slot.all_refused) {
        if (!explainer) explainer.emplace(ctx.work.view(), ctx.work.ring(), ctx.work.assignment());
        if (auto why = explainer->explain(slot.slot)) task.error = std::move(why->error);
        task.waits = !slot.all_refused && slot.waiting == Waiting::kHomeAway;
      } else {
        task.error = controllers_words(ctx, service, true);
        task.waits = !task.error.empty();
        if (!task.waits) task.error = unstarted_words(ctx, slot);
      }
    }
  }
  add_completed(ctx.catalog, only, out);
  return in_listing_order(std::move(out), std::move(pending));
}

std::vector<TaskRecord> history(const Context& ctx, const std::string& only) {
  std::vector<TaskRecord> out = tasks(ctx, true, only);
  SlotKey slot;
  size_t count = 0;  // of the tasks of `slot`, which are adjacent
  const auto kept = std::remove_if(out.rbegin(), out.rend(), [&](const TaskRecord& task) {
    if (task.slot != slot) {
      slot = task.slot;
      const auto last = static_cast<size_t>(&task - out.data());
      for (count = 1; count <= last && out[last - count].slot == slot;) ++count;
    }
    const bool surplus = count > kMaxHistory && task.state > TaskState::kRunning;
    if (surplus) --count;
    return surplus;
  });
  out.erase(out.begin(), kept.base());
  return out;
}

Result<Explanation> explain(const Context& ctx, const SlotKey& slot) {
  auto why = kith::explain(ctx.work.view(), ctx.work.ring(), ctx.work.assignment(), slot);
  if (!why) return fail(why.error());
  Explanation out;
  out.slot = slot.text();
  const std::string subject = Subject::of(slot).text();
  const auto service = ctx.catalog.services().find(slot.service);
  const bool there = service != ctx.catalog.services().end();
  const TaskRecord* ended = there && !is_scheduled(service->second->spec)
                                ? ended_copy(ctx.catalog, *service->second, slot,
                                             seen_nodes_of(*service->second, ctx.catalog, ctx.work))
                                : nullptr;
  if (ended != nullptr) {
    out.verdict = subject + " " + ended_words(ctx.catalog, *ended);
    return out;
  }
  out.verdict = why->verdict;
  const ServiceStorage* storage = ctx.work.storage().find(slot.service);
  if (const std::string wait = why->slot.seated ? "" : storage_wait(ctx, why->slot);
      !wait.empty()) {
    const bool lasts = why->slot.target.none() && storage->wait_of(slot.index).lasting();
    out.verdict = subject + (lasts ? " " : ": ") + wait;
  }
  for (const auto& [node, tasks] : ctx.catalog.tasks()) {
    for (const auto& [id, task] : tasks) {
      if (task.record->slot != slot || !present(*task.record)) continue;
      if (node == why->slot.target && task.record->moved.cause != MoveCause::kNone)
        out.last_move = "Its last move was at " + rfc3339(task.record->moved.at) + ", " +
                        task.record->moved.words(ctx.catalog.name_of(node));
      std::string note = seat_note(*task.record);
      if (ctx.work.hidden(node)) note += ", but its node is unreachable";
      out.seats.push_back(
          {ctx.catalog.name_of(node), std::string(to_string(task.record->state)), std::move(note)});
    }
  }
  if (there)
    if (const auto words = controllers_words(ctx, *service->second, out.seats.empty());
        !words.empty())
      out.verdict += "; " + words;
  const TaskRecord* last = there ? awaited_task(ctx, *service->second, why->slot) : nullptr;
  if (last != nullptr) out.verdict = subject + " " + waiting_words(ctx, why->slot, *last);
  const char* chosen = last != nullptr ? "the first that can run it" : "chosen";
  for (const NodeVerdict& step : why->walk) {
    out.walk.push_back({step.name, step.target, step.target ? chosen : step.reason});
    if (storage != nullptr && step.reason == kLacksStorage && storage->lacks.contains(step.node))
      out.walk.back().reason = storage->lacks.at(step.node);
    if (storage != nullptr && step.reason.empty() && storage->limits.blocked.contains(slot.index) &&
        !step.target)
      out.walk.back().reason = "the task waits for its storage";
  }
  for (const UnmetWish& wish : why->wishes)
    out.unmet_wishes.push_back(wish.what + ": " + why_unmet(wish, slot, ctx.catalog, ctx.work));
  return out;
}

std::vector<ConflictEntry> conflicts(const Context& ctx) {
  std::vector<ConflictEntry> out;
  for (const Conflict* conflict : ctx.store.docs().conflicts()) {
    if (loses_no_choice(ctx, *conflict)) continue;
    out.push_back(
        {conflict->lost.key, conflict->lost.version.stamp.wall(),
         ctx.catalog.name_of(conflict->lost.version.author), conflict->won.stamp.wall(),
         conflict->won.author.none() ? std::string() : ctx.catalog.name_of(conflict->won.author),
         conflict->lost.body, std::string(to_string(conflict->reason)),
         conflict->reason == ConflictReason::kOlderThanHorizon ? Doubt::kHeldBack : Doubt::kNone,
         gone_object(ctx, conflict->lost), users_of(ctx, conflict->lost)});
  }
  return out;
}

BackupSnapshot backup(const Context& ctx) {
  BackupSnapshot out{ctx.setup.cluster,
                     ctx.setup.name,
                     {},
                     ctx.store.docs().snapshot(),
                     !ctx.store.compatibility().lacks_documents()};
  std::erase_if(out.documents,
                [](const auto& document) { return !belongs_in_backup(document->key); });
  note_data(out, ctx.catalog, ctx.work);
  return out;
}

}  // namespace query

}  // namespace kith
