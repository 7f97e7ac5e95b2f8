#include "node/storage/storage_controller.h"

#include <algorithm>
#include <utility>

#include "base/move_commands.h"
#include "engine/plan.h"
#include "failover/policy.h"
#include "failover/storage_hosts.h"
#include "node/engine_state.h"
#include "node/storage/storage_preview.h"
#include "node/store/replica.h"
#include "node/store/storage_view.h"
#include "state/host_paths.h"

namespace kith {
namespace {

constexpr Duration kProbeRetry = std::chrono::seconds(1);
/// Up to this many peers get a new service's report at once, instead of by gossip.
constexpr size_t kMaxToldDirectly = 64;

/// The first wait of a service that lasts until something changes on a host; null if it has none.
const Reason* lasting_wait(const ServiceStorage& storage) {
  for (const auto& [index, slot] : storage.slots)
    if (slot.waits.lasting()) return &slot.waits;
  return storage.waits.lasting() ? &storage.waits : nullptr;
}

/// The slot has gone on elsewhere, as while this host's agent was down.
bool is_superseded(const TaskRecord& task, const ServiceDoc& doc, const Context& ctx) {
  if (const CopySet* set = ctx.work.storage().copy_set_of(task.slot); set && !set->host.none())
    return set->host != ctx.self();
  if (const auto home = doc.homes.find(task.slot.index); is_pinned(doc.spec))
    return doc.storage.moves.contains(task.slot.index) && home != doc.homes.end() &&
           home->second != ctx.self();
  return std::ranges::any_of(ctx.catalog.tasks_by_slot()->of(task.slot), [&](const auto& entry) {
    const TaskRecord& other = *entry.record;
    return other.node != task.node && other.service_id == doc.id && present(other) &&
           !ctx.work.hidden(other.node) && outranks(other, task);
  });
}

}  // namespace

Result<std::vector<ServicePreview>> StorageController::preview(std::span<const std::string> specs,
                                                               const StorageSurvey& survey) {
  if (planned_.size() > kMaxPlanned) planned_.clear();
  return preview_services(ctx_, specs, survey, planned_);
}

std::vector<const StorageNeed*> StorageController::needs_of(const std::string& service) const {
  std::vector<const StorageNeed*> out;
  if (const auto at = ctx_.catalog.storage_needs().find(service);
      at != ctx_.catalog.storage_needs().end()) {
    out = at->second->on(ctx_.self());
    for (const StorageNeed& need : at->second->previous) out.push_back(&need);
  }
  return out;
}

// --- When to look ------------------------------------------------------------------------------

void StorageController::document_changed(const std::string& key, const ServiceDoc* before,
                                         Now now) {
  if (key == storage_key(ctx_.self())) {
    memory_.outdated();
    for (const auto& [name, looked] : looked_) publish(name, now);
  }
  const std::string prefix = service_key({});
  if (!ctx_.setup.has_engine || !key.starts_with(prefix)) return;
  const std::string name = key.substr(prefix.size());
  if (before != nullptr && ctx_.store.docs().removed(key)) memory_.service_removed(before->id);
  const bool previewed = planned_.erase(name) != 0;
  if (needs_of(name).empty()) {
    if (looked_.erase(name) == 0 && before != nullptr && before->homes.empty()) return;
    memory_.outdated();
    return publish(name, now);
  }
  const ServiceDoc& doc = *ctx_.catalog.services().at(name);
  if (Looked& looked = looked_[name]; looked.id != doc.id) {
    looked = {doc.id, {}};
    if (!previewed && doc.spec.labels.contains("com.docker.stack.namespace"))
      looked.hold_until = now.mono + kStackSettles;
  }
  next_.services.insert(name);
}

void StorageController::host_event(HostEvent& event, Now now) {
  if (std::holds_alternative<EngineUp>(event)) {
    for (const auto& [name, needs] : ctx_.catalog.storage_needs()) next_.services.insert(name);
    next_.list = true;
  }
  if (std::holds_alternative<EngineUp>(event) || std::holds_alternative<EngineDown>(event)) {
    probes_.clear();
    starts_.clear();
    writes_.engine_changed();
  }
  if (std::holds_alternative<StorageChanged>(event)) storage_changed();
  if (const auto* found = std::get_if<StorageFound>(&event)) take_answer(*found, now);
  // A task may have ended again by the next reconcile pass.
  if (const auto* progress = std::get_if<TaskProgress>(&event);
      progress && progress->state == TaskState::kRunning)
    task_runs(progress->task_id);
}

void StorageController::storage_changed() {
  next_.list = true;
  for (const auto& [item, facts] : facts_)
    if (item.kind != StorageItem::Kind::kPath || facts.presence == Presence::kSlow)
      next_.items.insert(item);
}

void StorageController::task_runs(const std::string& task_id) {
  const auto task = ctx_.catalog.task(ctx_.self(), task_key(ctx_.self(), task_id));
  if (task == nullptr || ctx_.work.storage().find(task->slot.service) == nullptr) return;
  const auto service = ctx_.catalog.services().find(task->slot.service);
  if (service == ctx_.catalog.services().end() || service->second->id != task->service_id ||
      running_.contains(task_id) || is_superseded(*task, *service->second, ctx_))
    return;
  running_.insert(task_id);
  memory_.task_runs(*service->second, task->slot.index);
  // Docker has created what was missing.
  for (const StorageNeed* need : needs_of(task->slot.service)) {
    next_.items.insert(need->item);
    // Docker's event for a new volume can be lost.
    next_.list = next_.list || need->item.kind == StorageItem::Kind::kVolume;
    if (!waiting_.empty()) restores_.in_use(need->item);
  }
}

/// A stopped project moves without a start. Once its services are removed, only the count of uses
/// keeps new ones off the copy that it has left behind.
void StorageController::note_primaries() {
  for (const CopySet& set : ctx_.work.storage().copy_sets) {
    const bool carried = set.arrived && set.transfer->mode == TransferDoc::Mode::kCarry;
    const bool serves = set.phase == CopySet::Phase::kServing && !set.policy.project.empty();
    if (set.primary != ctx_.self() || (!carried && !serves)) continue;
    // An added volume may not exist yet.
    std::vector<StorageItem> claimed = set.all_items();
    std::erase_if(claimed, [&](const StorageItem& item) {
      const auto own = ctx_.catalog.copies().find(ctx_.self());
      return own == ctx_.catalog.copies().end() || own->second->find(item) == nullptr;
    });
    for (const SlotKey& member : set.members)
      for (const StorageNeed* need : needs_of(member.service))
        if (need->data && covers(claimed, need->item) &&
            !ctx_.work.storage().find(member.service)->own_copies)
          memory_.has_newest(need->item);
  }
}

void StorageController::data_replaced(const std::vector<StorageItem>& items) {
  if (items.empty()) return;
  for (const auto& [node, doc] : ctx_.catalog.storage())
    for (const auto& [item, kept] : doc->items)
      if ((kept.used != 0 || (node != ctx_.self() && item.kind == StorageItem::Kind::kVolume)) &&
          covers(items, item)) {
        memory_.has_newest(item);
        next_.items.insert(item);
      }
  storage_changed();
}

/// A network or a share can appear on all hosts at once. Each sees its own report first, and would
/// take the first slot.
void StorageController::amend(Situation& situation) const {
  for (auto& [slot, facts] : situation.slots) {
    const auto looked = looked_.find(slot.service);
    if (looked == looked_.end() || ctx_.now.mono >= looked->second.placed_from) continue;
    const ServiceDoc& doc = *situation.services.at(slot.service);
    if (slot.node.none() && !is_pinned(doc.spec) && ctx_.work.pending_since(slot) != kNever &&
        ctx_.work.storage().copy_set_of(slot) == nullptr)
      facts.unstartable = true;
  }
}

void StorageController::reconcile(Now now) {
  if (ctx_.life.synced) {
    writes_.follow_tasks();
    memory_.follow_tasks();
  }
  if (ctx_.work.storage().services.empty() && facts_.empty()) return;
  std::set<std::string> ids;
  tasks_.each_task([&](const TaskRecord& task) {
    ids.insert(task.id);
    if (task.state == TaskState::kRunning && present(task) && ctx_.life.synced) task_runs(task.id);
  });
  if (ctx_.life.synced) note_primaries();
  if (watch_at_ == kNever && !failover_paths().empty()) watch_at_ = now.mono + kWatchPaths;
  for (const auto& [name, looked] : looked_)
    if (now.mono < looked.placed_from) wake_at_ = std::min(wake_at_, looked.placed_from);
  std::erase_if(running_, [&](const std::string& id) { return !ids.contains(id); });
  std::erase_if(starts_, [&](const auto& start) { return !ids.contains(start.first); });

  // A folder may have been filled on all hosts since. A failover must not see that on one alone.
  const bool failing_over =
      std::ranges::count(ctx_.work.nodes(), Liveness::kSuspect, &NodeView::liveness) != 0;
  const auto reads_empty_folder = [&](const std::string& name) {
    const auto empty = [&](const StorageNeed* need) {
      const auto facts = facts_.find(need->item);
      return need->item.kind == StorageItem::Kind::kPath && facts != facts_.end() &&
             facts->second.presence == Presence::kEmpty;
    };
    const std::vector<const StorageNeed*> needs = needs_of(name);
    return std::ranges::any_of(needs, empty) && std::ranges::none_of(needs, &StorageNeed::data);
  };
  std::set<std::string> waiting;
  for (const auto& [name, storage] : ctx_.work.storage().services) {
    const bool doubtful =
        (failing_over || std::ranges::binary_search(storage.limits.unfit, ctx_.self())) &&
        reads_empty_folder(name);
    if (lasting_wait(storage) == nullptr && !doubtful) continue;
    waiting.insert(name);
    if (!waiting_.contains(name)) look_again_at_ = measure_at_ = now.mono;
  }
  waiting_ = std::move(waiting);
  if (!waiting_.empty()) return;
  look_again_at_ = kNever;
  restores_.clear();
}

/// The files, folders and devices that services which can fail over only read, or exclude from
/// their copies and cannot create. Also those of single replicas that are on a share on any host.
std::set<StorageItem> StorageController::failover_paths() const {
  std::set<StorageItem> out;
  if (!ctx_.setup.has_engine || ctx_.work.nodes().size() < 2) return out;
  for (const auto& [name, needs] : ctx_.catalog.storage_needs()) {
    const ServiceSpec& spec = ctx_.catalog.services().at(name)->spec;
    if (const auto reports = ctx_.catalog.storage_reports().find(name);
        is_plain_single(spec) && reports != ctx_.catalog.storage_reports().end())
      for (const StorageNeed& need : needs->items)
        for (const auto& [node, report] : reports->second)
          if (const auto* entry = report.find(need.item);
              need.data && need.item.kind == StorageItem::Kind::kPath && entry &&
              entry->share_id != 0)
            out.insert(need.item);
    if (is_global(spec) || is_job(spec) || (is_pinned(spec) && needs->copies.count < 2)) continue;
    for (const StorageNeed& need : needs->items)
      if (need.item.kind == StorageItem::Kind::kPath && !need.data &&
          (!need.system || need.item.name.starts_with("/dev/") ||
           (!need.creatable && !system_path(need.item.name))))
        out.insert(need.item);
  }
  return out;
}

void StorageController::look_for_the_waiting() {
  next_.measure = next_.measure || restores_.needs_sizes();
  for (const std::string& name : waiting_) {
    next_.services.insert(name);
    for (const StorageNeed* need : needs_of(name))
      if (const auto facts = facts_.find(need->item);
          need->data && facts != facts_.end() &&
          (facts->second.presence == Presence::kMissing ||
           facts->second.presence == Presence::kEmpty))
        restores_.expect(need->item);
    const ServiceStorage* storage = ctx_.work.storage().find(name);
    const Reason* wait = storage == nullptr ? nullptr : lasting_wait(*storage);
    if (wait == nullptr || wait->code != ReasonCode::kSeveralCopies) continue;
    for (const StorageNeed* need : needs_of(name))
      if (const auto facts = facts_.find(need->item);
          need->data && facts != facts_.end() &&
          (facts->second.presence == Presence::kData ||
           facts->second.presence == Presence::kFile) &&
          (facts->second.bytes < 0 || ctx_.now.mono >= measure_at_))
        next_.measure = true;
  }
  if (next_.measure) measure_at_ = ctx_.now.mono + kMeasureAgain;
}

/// Whether the slot has no home, and no task has used its data yet, or it writes to shared storage
/// without a lease. Its host then depends on the load, which hosts see differently while several
/// services arrive.
bool StorageController::places_data(const SlotKey& slot) const {
  const ServiceStorage& storage = *ctx_.work.storage().find(slot.service);
  const auto pinned = storage.slots.find(slot.index);
  if (ctx_.work.nodes().size() < 2 || !slot.node.none() || storage.sent ||
      (pinned != storage.slots.end() && !pinned->second.home.none()))
    return false;
  const ServiceDoc& doc = *ctx_.catalog.services().at(slot.service);
  if (doc.shared_writer) return doc.shared_writer->host != ctx_.self() && !needs_lease(doc);
  if (is_plain_single(doc.spec) && writes_shared_volume(doc.spec)) return true;
  return std::ranges::any_of(needs_of(slot.service), [&](const StorageNeed* need) {
    const auto used = [&](const auto& host) {
      const StorageDoc::Kept* kept = host.second->find(need->item);
      return kept != nullptr && kept->used != 0;
    };
    return need->data && (need->slot == 0 ? !storage.own_copies : need->slot == slot.index) &&
           std::ranges::none_of(ctx_.catalog.storage(), used);
  });
}

/// Another host's task of the slot that ranks higher or has a container; null if there is none.
const TaskRecord* StorageController::rival_of(const StartTask& start) const {
  const auto own = ctx_.catalog.task(ctx_.self(), task_key(ctx_.self(), start.task_id));
  if (own == nullptr || own->moving || start.run_until != kNever) return nullptr;
  for (const TaskIndex::Entry& entry : ctx_.catalog.tasks_by_slot()->of(start.slot)) {
    const TaskRecord& other = *entry.record;
    if (other.node != ctx_.self() && !ctx_.work.hidden(other.node) && present(other) &&
        other.service_id == own->service_id && other.generation == own->generation &&
        (other.state > TaskState::kPreparing || outranks(other, *own)))
      return &other;
  }
  return nullptr;
}

Result<Reason> StorageController::hold_start(StartTask& start) {
  const std::string& name = start.slot.service;
  if (const auto doc = ctx_.catalog.services().find(name);
      doc != ctx_.catalog.services().end() && doc->second->id == start.service_id)
    start.listed_volumes = listed_volumes(*doc->second, start.slot.index);
  if (needs_of(name).empty()) return Reason{};
  const auto [at, fresh] = starts_.try_emplace(start.task_id);
  if (fresh) {
    next_.services.insert(name);
    next_.tasks.insert(start.task_id);
    if (places_data(start.slot)) at->second.known_at = ctx_.now.mono + kStartSpreads;
  }
  if (!at->second.probed) return Reason{ReasonCode::kChecking, start.slot, ctx_.setup.name};
  const auto& slots = ctx_.work.storage().find(name)->slots;
  if (const auto slot = slots.find(start.slot.index);
      slot != slots.end() && slot->second.choices.size() > 1)
    if (const Instant until = looked_[name].hold_until; ctx_.now.mono < until) {
      wake_at_ = std::min(wake_at_, until);
      return Reason{ReasonCode::kStackArriving, start.slot};
    }
  if (const auto known_at = at->second.known_at) {
    if (ctx_.now.mono < *known_at) {
      wake_at_ = std::min(wake_at_, *known_at);
      return Reason{ReasonCode::kAnnouncingStart, start.slot};
    }
    if (const TaskRecord* rival = rival_of(start))
      return Reason{ReasonCode::kStartingElsewhere, start.slot, ctx_.catalog.name_of(rival->node)};
  }
  // Placement knows only the newest spec, and a paused update still starts the one before.
  if (start.generation == ctx_.catalog.services().at(name)->generation) return Reason{};
  for (const StorageNeed& need : ctx_.catalog.storage_needs().at(name)->previous) {
    const auto facts = facts_.find(need.item);
    const bool used = (need.slot == 0 || need.slot == start.slot.index) &&
                      (need.data || need.item.kind == StorageItem::Kind::kPath);
    if (used && facts != facts_.end() && facts->second.presence == Presence::kMissing)
      return fail(ErrorCode::kUnavailable, need.item.text() + " is not on " + ctx_.setup.name);
  }
  return Reason{};
}

void StorageController::advance(Now now) {
  if (now.mono >= wake_at_) {
    wake_at_ = kNever;
    ctx_.pass.request();
  }
  if (now.mono >= look_again_at_) {
    look_again_at_ = now.mono + kLookAgain;
    look_for_the_waiting();
  }
  if (now.mono >= watch_at_) {
    std::set<StorageItem> paths = failover_paths();
    watch_at_ = paths.empty() ? kNever : now.mono + kWatchPaths;
    next_.items.merge(paths);
  }
  if (!next_.empty() && ctx_.engine.up() && now.mono >= probe_not_before_) send_probe();
  if (now.mono >= writes_.next_deadline()) writes_.look(++last_probe_);
  memory_.advance(now);
}

Instant StorageController::next_deadline() const {
  const Instant probe = !next_.empty() && ctx_.engine.up() ? probe_not_before_ : kNever;
  return std::min({probe, look_again_at_, watch_at_, wake_at_, memory_.next_deadline(),
                   writes_.next_deadline()});
}

bool StorageController::inventory_listed(Now now) const {
  return listed_by_ != 0 || ctx_.catalog.storage_needs().empty() ||
         now.mono >= ctx_.engine.grace_until();
}

// --- Looking -----------------------------------------------------------------------------------

void StorageController::send_probe() {
  Probe probe = std::exchange(next_, {});
  // Only what is looked at after the service was known counts for it.
  std::set<std::string> ids;
  for (const std::string& name : probe.services) {
    const std::vector<const StorageNeed*> needs = needs_of(name);
    if (needs.empty()) continue;
    for (const StorageNeed* need : needs) probe.items.insert(need->item);
    const std::string& id = ctx_.catalog.services().at(name)->id;
    if (looked_[name].id != id) looked_[name] = {id, {}};
    ids.insert(id);
  }
  probe.services = std::move(ids);
  ctx_.out.commands.emplace_back(ProbeStorage{++last_probe_,
                                              {.items = {probe.items.begin(), probe.items.end()},
                                               .list = probe.list,
                                               .measure = probe.measure,
                                               .compare = probe.measure}});
  probes_[last_probe_] = std::move(probe);
}

void StorageController::take_answer(const StorageFound& found, Now now) {
  if (writes_.take_answer(found)) return memory_.follow_tasks();
  auto asked = probes_.extract(found.id);
  if (!asked) return;
  Probe& probe = asked.mapped();
  if (!found.answer) {
    for (const auto& [name, looked] : looked_)
      if (probe.services.contains(looked.id)) next_.services.insert(name);
    next_.items.merge(probe.items);
    next_.tasks.merge(probe.tasks);
    next_.list = next_.list || probe.list;
    probe_not_before_ = now.mono + kProbeRetry;
    return;
  }
  for (auto [item, facts] : found.answer->items) {
    if (found_by_[item] > found.id) continue;
    found_by_[item] = found.id;
    if (restores_.filling(item, facts, now.mono)) continue;
    StorageFacts& known = facts_[item];
    if (facts.bytes < 0 && facts.presence == known.presence)
      std::tie(facts.bytes, facts.modified, facts.partial, facts.content) =
          std::tie(known.bytes, known.modified, known.partial, known.content);
    known = std::move(facts);
  }
  if (found.answer->volumes && found.id > listed_by_) {
    listed_by_ = found.id;
    memory_.volumes_listed(*found.answer->volumes);
  }
  for (const std::string& task : probe.tasks)
    if (const auto start = starts_.find(task); start != starts_.end()) start->second.probed = true;

  std::set<StorageItem> named;
  for (auto& [name, looked] : looked_) {
    bool touched = false;
    for (const StorageNeed* need : needs_of(name)) {
      named.insert(need->item);
      if (!probe.items.contains(need->item)) continue;
      touched = true;
      if (probe.services.contains(looked.id)) looked.items.insert(need->item);
    }
    if (touched) publish(name, now);
  }
  std::erase_if(facts_, [&](const auto& one) { return !named.contains(one.first); });
  std::erase_if(found_by_, [&](const auto& one) { return !named.contains(one.first); });
  memory_.outdated();
}

void StorageController::publish(const std::string& service, Now now) {
  const std::string key = storage_report_key(ctx_.self(), service);
  const auto looked = looked_.find(service);
  if (looked == looked_.end()) {
    if (ctx_.store.observed().find(ctx_.self(), key) != nullptr)
      ctx_.store.change_records(now, [&](ObservedStore& observed, ObservedEffects& effects) {
        observed.retract(key, now.mono, effects);
      });
    return;
  }
  StorageReport report{looked->second.id, {}};
  for (const StorageNeed* need : needs_of(service))
    if (looked->second.items.contains(need->item) && facts_.contains(need->item))
      report.entries.push_back(
          report_entry(*need, facts_.at(need->item), memory_.kept(need->item)));
  if (report.entries.empty()) return;
  std::ranges::sort(report.entries, {}, &StorageReport::Entry::item);
  const ServiceStorage* storage = ctx_.work.storage().find(service);
  const bool first = ctx_.store.observed().find(ctx_.self(), key) == nullptr;
  const bool lacked = !first && storage != nullptr &&
                      (lasting_wait(*storage) != nullptr ||
                       std::ranges::binary_search(storage->limits.unfit, ctx_.self()));
  // The other hosts wait for such a report, and gossip would add its interval to every create.
  const bool awaited = ctx_.life.booted && (first || lacked);
  std::vector<ObservedNews> news;
  ctx_.store.change_records(now, [&](ObservedStore& observed, ObservedEffects& effects) {
    observed.publish(key, encode(report), now.mono, effects);
    news = effects.news;
  });
  if (lacked && !news.empty() && !ctx_.members.peers().empty())
    looked->second.placed_from = now.mono + kStartSpreads;
  if (!awaited || ctx_.members.peers().size() > kMaxToldDirectly) return;
  for (const ObservedNews& one : news)
    for (const Peer& peer : ctx_.members.peers())
      ctx_.peers->send(peer.id, peer.address, {Gossip{}, 0, {RecordRumor{one.key, one.envelope}}},
                       now);
}

void StorageController::report(StatusReport& report) const {
  const StoragePlan& plan = ctx_.work.storage();
  for (const auto& [name, storage] : plan.services)
    if (const Reason* wait = lasting_wait(storage))
      report.warn(Subject::of(name).with_kind() + " ", *wait);
  for (const std::vector<SlotKey>& group : plan.groups) {
    std::set<NodeId> hosts;
    std::vector<std::string> places;
    for (const SlotKey& slot : group)
      if (slot.index != 0)
        if (const NodeId& home = plan.find(slot.service)->slots.at(slot.index).home;
            !home.none() && hosts.insert(home).second)
          places.push_back(slot.text() + " on " + ctx_.catalog.name_of(home));
    if (hosts.size() < 2) continue;
    std::vector<std::string> up;
    for (const NodeId& host : hosts)
      if (!ctx_.work.hidden(host)) up.push_back(ctx_.catalog.name_of(host));
    const SlotKey first{group.front().service, std::max(group.front().index, 1U), {}};
    report.warn("group_data_split", group.front().text(),
                "services that share storage have separate copies of it: " + listed(places) +
                    ". Merge the data on one host. " +
                    move_commands("--no-copy " + first.text(), up) +
                    " then starts them all on that host's data, and what it lacks starts empty");
  }
  if (memory_.truncated())
    report.warn_here(
        "too_many_volumes", {},
        "this host has more volumes than the cluster can remember while it is down. Remove unused "
        "ones with `kith volume rm`");
}

}  // namespace kith
