// Node: what the APIs are told.

#include <algorithm>
#include <tuple>
#include <unordered_map>

#include "base/hash.h"
#include "engine/plan.h"
#include "engine/rollout.h"
#include "node/edits/edit_ports.h"
#include "node/node.h"
#include "placement/explain.h"
#include "state/job.h"

namespace kith {
namespace {

constexpr uint64_t kUnwrittenIndex = 1;

TaskRecord pending_task(const ServiceDoc& doc, const SlotKey& slot, std::string error) {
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
  task.error = std::move(error);
  task.created = doc.updated;
  task.since = doc.updated;
  return task;
}

/// Slots of a job that have completed, of which no record is left: their hosts were removed, or
/// have lost what they knew. A client that counts them is to see them all.
void add_completed(const Catalog& catalog, std::vector<TaskRecord>& tasks) {
  std::set<std::pair<std::string, SlotKey>> shown;
  for (const TaskRecord& task : tasks)
    if (task.state == TaskState::kComplete)
      shown.emplace(task.service_id + std::to_string(task.generation), task.slot);
  for (const auto& [name, doc] : catalog.services()) {
    if (!is_job(doc->spec) || !doc->run) continue;
    const auto add = [&](const SlotKey& slot) {
      if (!completed(*doc, slot) || !wants(*doc, slot) ||
          shown.contains({doc->id + std::to_string(doc->generation), slot}))
        return;
      TaskRecord task = pending_task(*doc, slot, {});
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

/// Short ones first: the stock client shows no more than 30 letters of it.
std::string waiting_words(const Catalog& catalog, const SlotTarget& slot, const TaskRecord& last) {
  const std::string to = slot.target.none() ? "NODE" : catalog.name_of(slot.target);
  return "waits for " + catalog.name_of(last.node) + "; `kith move " + slot.slot.text() + " " + to +
         "` runs it elsewhere (its failover is manual)";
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
  if (task.ask != 0) note += ", asks to stop";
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

}  // namespace

StatusReport Node::status(Now now) const {
  StatusReport report;
  report.cluster = setup_.cluster;
  report.cluster_id = docker_id_from(as_bytes("cluster/" + setup_.cluster));
  report.node_name = setup_.name;
  report.node = self();
  report.epoch = setup_.epoch;
  report.started = started_wall_;
  report.docs_root = docs_.root();
  report.health_multiplier = swim_.health_multiplier() - 1;
  const SealCounters& sealed = sealer_.counters();
  report.counters = {
      {"datagrams_sent", sealed.sealed},
      {"datagrams_received", sealed.opened},
      {"datagrams_malformed", sealed.malformed},
      {"datagrams_unknown_key", sealed.unknown_key},
      {"datagrams_unauthentic", sealed.unauthentic},
      {"datagrams_outdated_key", outdated_},
      {"datagrams_replayed", guard_.counters().replayed},
      {"streams_unauthentic", links_.counters().hello_refused},
      {"streams_failed", links_.counters().failed},
      {"rumors_dropped", disseminator_.queue().dropped()},
      {"documents", docs_.size()},
      {"conflicts", docs_.conflicts().size()},
      {"records_skipped", compatibility_.skipped_count()},
      {"records_unreadable", catalog_.unreadable().size()},
  };
  const auto warn = [&](std::string text) { report.warnings.push_back(std::move(text)); };
  for (std::string& lost : lost_ports(catalog_)) warn(std::move(lost));
  for (std::string& text : compatibility_.warnings()) warn(std::move(text));
  if (!synced_) warn("not in step with the cluster yet: nothing is started or stopped here");
  for (const Seed& seed : seeds_)
    if (!seed.fault.empty() && swim_.present_count() <= 1) warn(seed.fault);
  if (keys_.configured().id() != keys_.ring().primary_id())
    warn("the key in this host's configuration is not the cluster's key of today (" +
         key_id_text(keys_.ring().primary_id()) +
         "): the ring in data_dir goes before it. Put the new one into the configuration: hosts "
         "that are still to come need it");
  if (!keys_.damage().empty())
    warn("the key ring in data_dir was damaged (" + keys_.damage() +
         "): the configuration's key is used until another host hands out the ring");
  if (setup_.has_engine && !engine_up_)
    warn("Docker does not answer on this host: " +
         (engine_fault_.empty() ? std::string("not reached yet") : engine_fault_));
  for (const auto& [id, fault] : network_faults_) warn(fault);
  if (claim_.none_free())
    warn(
        "no node index is free for this host, so it has no part of any overlay network: "
        "`kith node rm` hosts that are gone for good; for up to " +
        std::to_string(kMaxIndex) + " hosts, raise overlay.node_prefix on every host");
  if (!disk_fault_.empty()) warn("edits are refused, the disk does not take them: " + disk_fault_);
  if (swim_.isolated()) warn("most of the cluster vanished at once: this host may be cut off");
  if (links_.counters().hello_refused + sealed.unknown_key + sealed.unauthentic > 0)
    warn(std::to_string(links_.counters().hello_refused + sealed.unknown_key + sealed.unauthentic) +
         " packets or streams from strangers with another key or cluster name were refused");
  for (const auto& [node, other] : name_clashes_) {
    const Member* a = swim_.find(node);
    const Member* b = swim_.find(other);
    if (a == nullptr || b == nullptr || a->name != b->name || !a->present() || !b->present())
      continue;
    warn("two nodes are named " + a->name + ": " + node.docker_id() + " and " + other.docker_id() +
         "; give one another node.name");
  }
  for (const auto& [id, member] : swim_.members()) {
    if (!member.present()) continue;
    if (is_ipv6(member.address.host) != is_ipv6(setup_.address.host))
      warn(member.name + " is at " + member.address.host + " and this host at " +
           setup_.address.host +
           ": neither UDP nor overlay networks lead from one to the other; give every host an "
           "address of one family, IPv4 or IPv6, by node.address");
    else if (member.stream_only)
      warn("UDP between this host and " + member.name + " seems to be blocked: open port " +
           std::to_string(member.address.port) + " for UDP too");
  }
  if (const size_t lost = docs_.conflicts().size(); lost > 0)
    warn(std::to_string(lost) + " edits lost against others: `kith conflicts` shows them");
  if (!swim_.ready_allowed(now.mono))
    warn("this node flapped: for now it gets only new work that no other can take");
  return report;
}

std::vector<NodeEntry> Node::nodes(Now now) const {
  std::vector<NodeEntry> out;
  std::vector<NodeView> views = work_.nodes();
  if (!catalog_.roster().contains(self())) {  // not enrolled yet: here all the same
    RosterDoc doc;
    doc.node = self();
    doc.name = setup_.name;
    views.push_back(node_view(doc, catalog_.info(self()), Liveness::kAlive));
  }
  for (const NodeView& view : views) {
    NodeEntry entry;
    entry.view = view;
    entry.self = view.id == self();
    if (const NodeInfo* info = catalog_.info(view.id)) entry.info = *info;
    const std::string key = roster_key(view.id);
    const Document* document = docs_.find(key);
    entry.version_index = document == nullptr ? kUnwrittenIndex : version_index(document->version);
    entry.since = started_wall_;
    if (document != nullptr) {
      entry.created = document->version.stamp.wall();
      if (!document->ancestors.empty()) entry.created = document->ancestors.back().stamp.wall();
    }
    if (const Member* member = swim_.find(view.id)) {
      entry.address = member->address;
      const auto ago =
          std::chrono::duration_cast<std::chrono::milliseconds>(now.mono - member->since);
      entry.since = {now.wall.ms - ago.count()};
    }
    out.push_back(std::move(entry));
  }
  std::sort(out.begin(), out.end(), [](const NodeEntry& a, const NodeEntry& b) {
    return std::tie(a.view.name, a.view.id) < std::tie(b.view.name, b.view.id);
  });
  return out;
}

std::vector<ServiceEntry> Node::services() const {
  std::vector<ServiceEntry> out;
  out.reserve(catalog_.services().size());
  std::unordered_map<std::string, Services> attached;  // by network id
  for (const auto& service : catalog_.services())
    for (const NetworkRef& network : service.second->spec.networks)
      attached[network.target].insert(service);
  // By service, then network.
  std::unordered_map<std::string, std::map<std::string, std::string>> addresses;
  for (const auto& [name, network] : catalog_.networks())
    for (const auto& [service, address] : service_addresses(*network, attached[network->id]))
      addresses[service][network->id] = address.text() + "/" + std::to_string(network->subnet.bits);
  for (const auto& [name, doc] : catalog_.services()) {
    out.push_back({*doc, index_of(docs_, service_key(name)), addresses[doc->id],
                   present_rollout(catalog_.rollouts(), *doc)});
  }
  return out;
}

std::optional<TaskRecord> Node::task(const std::string& id) const {
  for (const auto& [node, tasks] : catalog_.tasks())
    if (const auto found = tasks.find(id); found != tasks.end())
      return as_shown(*found->second.record);
  return std::nullopt;
}

std::vector<TaskRecord> Node::tasks(bool lost) const {
  std::vector<TaskRecord> out;
  std::set<SlotKey> held;
  for (const auto& [node, tasks] : catalog_.tasks()) {
    const bool hidden = work_.hidden(node);
    for (const auto& [id, task] : tasks) {
      const bool here = present(*task.record);
      if (hidden && here && !lost) continue;
      if (!hidden && here) held.insert(task.record->slot);
      out.push_back(as_shown(*task.record));
      if (hidden && here) out.back().desired = TaskState::kShutdown;
    }
  }
  size_t slots = 0;
  for (const auto& [name, targets] : work_.assignment().services) slots += targets.slots.size();
  std::vector<TaskRecord> pending;
  pending.reserve(slots - std::min(slots, held.size()));
  std::optional<SlotExplainer> explainer;
  for (const auto& [name, targets] : work_.assignment().services) {
    const auto doc = catalog_.services().find(name);
    if (doc == catalog_.services().end()) continue;
    const ServiceDoc& service = *doc->second;
    const std::set<NodeId> hosts = nodes_of(service);
    for (const SlotTarget& slot : targets.slots) {
      if (held.contains(slot.slot)) continue;
      if (ended_copy(catalog_, service, slot.slot, hosts) != nullptr) continue;
      std::string error;
      if (const TaskRecord* last = work_.awaited(service, slot.slot, catalog_)) {
        error = waiting_words(catalog_, slot, *last);
      } else if (slot.target.none() || slot.all_refused) {
        if (!explainer) explainer.emplace(work_.view(), work_.ring(), work_.assignment());
        if (auto why = explainer->explain(slot.slot)) error = std::move(why->error);
      } else if (needs_lease(service)) {
        error = lease_words(service, true);
      }
      pending.push_back(pending_task(*doc->second, slot.slot, std::move(error)));
    }
  }
  add_completed(catalog_, out);
  return in_listing_order(std::move(out), std::move(pending));
}

std::vector<TaskRecord> Node::history() const {
  std::vector<TaskRecord> out = tasks(true);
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

Result<Explanation> Node::explain(const SlotKey& slot) const {
  auto why = kith::explain(work_.view(), work_.ring(), work_.assignment(), slot);
  if (!why) return fail(why.error());
  Explanation out;
  out.slot = slot.text();
  const auto service = catalog_.services().find(slot.service);
  const bool there = service != catalog_.services().end();
  const TaskRecord* ended =
      there ? ended_copy(catalog_, *service->second, slot, nodes_of(*service->second)) : nullptr;
  if (ended != nullptr) {
    out.verdict = slot.text() + " " + ended_words(catalog_, *ended);
    return out;
  }
  out.verdict = why->verdict;
  for (const auto& [node, tasks] : catalog_.tasks()) {
    for (const auto& [id, task] : tasks) {
      if (task.record->slot != slot || !present(*task.record)) continue;
      std::string note = seat_note(*task.record);
      if (work_.hidden(node)) note += ", hidden: its node is away";
      out.seats.push_back(
          {catalog_.name_of(node), std::string(to_string(task.record->state)), std::move(note)});
    }
  }
  if (there && needs_lease(*service->second))
    out.verdict += "; " + lease_words(*service->second, out.seats.empty());
  const TaskRecord* last = there ? work_.awaited(*service->second, slot, catalog_) : nullptr;
  if (last != nullptr) out.verdict = slot.text() + " " + waiting_words(catalog_, why->slot, *last);
  const char* chosen = last != nullptr ? "the first that can run it" : "chosen";
  for (const NodeVerdict& step : why->walk)
    out.walk.push_back({step.name, step.target, step.target ? chosen : step.reason});
  return out;
}

std::vector<ConflictEntry> Node::conflicts() const {
  std::vector<ConflictEntry> out;
  for (const Conflict* conflict : docs_.conflicts()) {
    out.push_back(
        {conflict->lost.key, conflict->lost.version.stamp.wall(),
         catalog_.name_of(conflict->lost.version.author), conflict->won.stamp.wall(),
         conflict->won.author.none() ? std::string() : catalog_.name_of(conflict->won.author),
         conflict->lost.body, std::string(to_string(conflict->reason))});
  }
  return out;
}

}  // namespace kith
