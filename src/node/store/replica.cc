#include "node/store/replica.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "engine/rollout.h"
#include "gossip/seal.h"
#include "node/controller.h"
#include "node/store/disk_queue.h"
#include "node/store/keys.h"
#include "node/store/work.h"
#include "state/removed_node.h"

namespace kith {
namespace {

/// Before a node's id in hex: the meta key of its last MeshRecord.
constexpr std::string_view kMeshMeta = "wireguard/";

/// Not of a key: keys come and go while digests are kept, and no two members may differ.
uint64_t digest_seed(uint64_t cluster_id) {
  return hash_combine(stable_hash("kith digests 1"), cluster_id);
}

/// A host finds the others of its LAN within this time.
constexpr Duration kJustBooted = std::chrono::seconds(10);

bool runs_a_task(const Context& ctx) {
  const auto own = ctx.catalog.tasks().find(ctx.self());
  return own != ctx.catalog.tasks().end() && std::ranges::any_of(own->second, [](const auto& task) {
           return task.second.record->state == TaskState::kRunning;
         });
}

std::vector<NodeId> ids_of(const std::vector<Peer>& peers) {
  std::vector<NodeId> out(peers.size());
  std::ranges::transform(peers, out.begin(), &Peer::id);
  return out;
}

}  // namespace

Replica::Replica(Context& ctx, NodeSetup& setup, const Keys& keys)
    : ctx_(ctx),
      docs_({.digest_seed = digest_seed(cluster_id_of(setup.cluster)),
             .pool = setup.pool.get(),
             .self = setup.identity.id(),
             .reachable = [&ctx] { return ids_of(ctx.members.peers()); },
             .serves =
                 [&ctx] {
                   return ctx.now.mono >= ctx.life.started + kJustBooted && runs_a_task(ctx);
                 }},
            setup.loaded.last_stamp),
      observed_(
          setup.identity.id(), setup.epoch, cluster_id_of(setup.cluster),
          [&setup](ByteView bytes) { return setup.identity.sign(bytes); }, setup.pool.get()),
      catalog_(setup.pool.get(), setup.capabilities.features),
      compatibility_(setup.capabilities, catalog_) {
  for (const NodeId& node : keys.ring().banned()) catalog_.hide(node);
  catalog_.filter_roster([this, &keys](const RosterDoc& doc) {
    return !marked_removed(doc.node) && keys.ring().admitted(doc.node, doc.admission);
  });
  catalog_.on_node_update([this](const RosterDoc& doc) {
    ctx_.events.note("node", "update", doc.node.docker_id(), doc.name,
                     "node " + doc.name + " updated", ctx_.now);
  });
  docs_.restore(std::move(setup.loaded.documents), std::move(setup.loaded.conflicts),
                setup.loaded.horizon);
  // With watermarks, it would doubt the documents that it could not read when peers send them.
  const auto watermarks = setup.loaded.meta.find(std::string(kWatermarksMeta));
  const bool valid = watermarks != setup.loaded.meta.end() && setup.loaded.unreadable.empty();
  docs_.restore_watermarks(valid ? ByteView(watermarks->second) : ByteView());
  if (const auto dismissed = setup.loaded.meta.find(std::string(kDismissedMeta));
      dismissed != setup.loaded.meta.end())
    docs_.restore_dismissed(dismissed->second);
  for (const Document* mark : docs_.list(kRemovedPrefix))
    if (const auto node = node_of_removed_key(mark->key)) marked_.insert(*node);
  for (const Document* document : docs_.list("")) catalog_.document_changed(docs_, document->key);
  for (const std::string& key : setup.loaded.unreadable) compatibility_.damaged(key);
  for (const auto& [key, body] : setup.loaded.meta)
    if (key.starts_with(kMeshMeta))
      if (const auto node = NodeId::from_hex(key.substr(kMeshMeta.size())))
        catalog_.set_mesh(*node, body);
}

/// On disk too: after a reboot, a host behind NAT needs the tunnels to hear from the others.
void Replica::keep_mesh(const NodeId& node, ByteView body) {
  if (catalog_.set_mesh(node, body))
    ctx_.disk.stage_meta(std::string(kMeshMeta) + node.hex(), Bytes(body.begin(), body.end()));
}

void Replica::merge(Document document, Now now) {
  DocEffects effects;
  docs_.merge(std::move(document), now, effects);
  apply(effects, now);
}

void Replica::publish(const std::string& key, Bytes body, Now now) {
  ObservedEffects effects;
  observed_.publish(key, std::move(body), now.mono, effects);
  apply(effects, now);
}

void Replica::document_changed(const std::string& key, Now now) {
  ctx_.pass.request();
  compatibility_.stored(key);
  if (const auto stored = ctx_.setup.watcher ? docs_.find_any(key) : nullptr)
    ctx_.setup.watcher->document_stored(*stored);
  if (const std::string_view name = service_of_rollout(key); !name.empty())
    return rollout_changed(key, std::string(name), now);
  const auto was_about = catalog_.subject_of(key);
  const auto node = node_of_roster_key(key);
  const auto before = node ? catalog_.roster().find(*node) : catalog_.roster().end();
  const std::optional<std::string> was =
      before == catalog_.roster().end() ? std::nullopt : std::optional(before->second.name);
  const auto service_before =
      was_about && was_about->type == "service" ? catalog_.services().at(was_about->name) : nullptr;
  catalog_.document_changed(docs_, key);
  ctx_.peers->document_changed(key);
  for (const auto& controller : ctx_.controllers)
    controller->document_changed(key, service_before.get(), now);
  if (was && !catalog_.roster().contains(*node)) removed(*node, *was, now);
  if (const auto marked = node_of_removed_key(key); marked && docs_.find(key) != nullptr)
    take_mark(*marked, now);
  if (catalog_.unreadable().contains(key))
    return ctx_.events.note("cluster", "unreadable", {}, key,
                            compatibility_.unreadable_warning(key), now);
  const auto is_about = catalog_.subject_of(key);
  if (!was_about && !is_about) return;
  const Catalog::Subject& about = is_about ? *is_about : *was_about;
  const char* verb = !was_about ? "create" : is_about ? "update" : "remove";
  const std::string subject =
      about.type == "service" ? Subject::of(about.name).with_kind() : about.type + " " + about.name;
  ctx_.events.note(about.type, verb, about.id, about.name, subject + " " + verb + "d", now);
}

/// Clients follow an update by the service's events.
void Replica::rollout_changed(const std::string& key, const std::string& name, Now now) {
  ctx_.pass.request();
  const auto state = [&]() -> std::string {
    const auto at = catalog_.services().find(name);
    if (at == catalog_.services().end()) return {};
    const ServiceDoc& service = *at->second;
    const RolloutDoc* known = catalog_.rollout_of(service);
    return std::string(
        to_string(rollout_state(service, known, seen_nodes_of(service, catalog_, ctx_.work))));
  };
  const std::string before = state();
  catalog_.document_changed(docs_, key);
  const std::string after = state();
  if (before == after || after.empty()) return;
  const ServiceDoc& service = *catalog_.services().at(name);
  ctx_.events.note("service", "update", service.id, name,
                   Subject::of(name).with_kind() + ": " + after, now,
                   {{"updatestate.new", after}, {"updatestate.old", before}});
}

/// It is not in the roster any more.
void Replica::removed(const NodeId& node, const std::string& name, Now now) {
  ctx_.events.note("node", "remove", node.docker_id(), name, "node " + name + " removed", now);
  const Member* member = ctx_.members.find(node);
  if (node == ctx_.self() || (member != nullptr && member->present())) return;
  ctx_.peers->node_removed(node);
  compatibility_.forget(node);
  drop_node(node, now);
}

/// The node may be present here: a partition can have hidden it from the remover alone.
void Replica::take_mark(const NodeId& node, Now now) {
  if (!marked_.insert(node).second) return;
  document_changed(roster_key(node), now);
  compatibility_.forget(node);
  ctx_.peers->node_removed(node);
}

void Replica::drop_node(const NodeId& node, Now now) {
  ctx_.disk.stage_meta(std::string(kAliveMeta) + node.hex(), {});
  keep_mesh(node, {});
  ObservedEffects effects;
  observed_.drop_node(node, effects);
  apply(effects, now);
}

/// From who has not heard yet: nothing would take away again what it said.
bool Replica::was_removed(const NodeId& node) const {
  if (marked_removed(node)) return true;
  const Member* member = ctx_.members.find(node);
  if (member != nullptr && member->present()) return false;
  return docs_.removed(roster_key(node));
}

void Replica::apply(DocEffects& effects, Now now) {
  ctx_.disk.stage(std::move(effects.batch));
  effects.batch = {};
  for (const DocNews& news : effects.news)
    ctx_.peers->spread(news.key, news.version, news.envelope, now);
  for (const std::string& key : effects.changed) document_changed(key, now);
}

void Replica::apply(const ObservedEffects& effects, Now now) {
  for (const ObservedNews& news : effects.news)
    ctx_.peers->spread(news.key, news.version, news.envelope, now);
  if (!ctx_.life.others_known && !effects.news.empty())
    ctx_.pass.request();  // a tombstone may be what it lacked
  for (const ObservedChange& change : effects.changed) {
    ctx_.pass.request();
    const auto before = catalog_.task(change.node, change.key);
    catalog_.observed_changed(observed_, change.node, change.key);
    if (const auto after = catalog_.task(change.node, change.key)) {
      if (ctx_.setup.watcher && (!before || before->term != after->term))
        ctx_.setup.watcher->task_heard(*after);
      note_task(before.get(), *after, now);
      continue;
    }
    if (change.key.ends_with(kMeshRecordName) && change.key == mesh_key(change.node))
      if (const Observed* record = observed_.find(change.node, change.key))
        keep_mesh(change.node, record->body);
    if (change.key != node_info_key(change.node)) continue;
    const NodeInfo* info = catalog_.info(change.node);
    if (info == nullptr) continue;
    if (change.node != ctx_.self())
      compatibility_.learn(change.node, {info->name, info->capabilities, {}}, now.mono);
    ctx_.peers->info_changed(*info, now);
  }
}

/// Tells what became of a task on any node; `before` is what its record said until now.
void Replica::note_task(const TaskRecord* before, const TaskRecord& after, Now now) {
  const bool worth = after.state >= TaskState::kStarting || !after.error.empty();
  const bool news = before == nullptr || before->state != after.state;
  // What the other side of a partition took for a failover is only a duplicate.
  const auto never_left = [&](const TaskIndex::Entry& other) {
    const TaskRecord& task = *other.record;
    return after.moved.cause == MoveCause::kHostDown && after.state == TaskState::kRunning &&
           task.node != after.node && healthy(task) && !ctx_.work.hidden(task.node);
  };
  // Later tasks on that host inherit the move.
  const bool moves = before == nullptr && after.moved.cause != MoveCause::kNone &&
                     after.moved.at == after.created &&
                     std::ranges::none_of(catalog_.tasks_by_slot()->of(after.slot), never_left);
  if (!ctx_.life.synced || (!moves && (!worth || !news))) return;
  const std::string state(to_string(after.state));
  const std::string node =
      after.node == ctx_.self() ? ctx_.setup.name : catalog_.name_of(after.node);
  const std::string subject = Subject::of(after.slot).text();
  if (moves)
    ctx_.events.note("task", "move", after.id, after.slot.text(),
                     subject + " moves " + after.moved.words(node), now,
                     {{"node", node}, {"from", after.moved.from}});
  if (!worth) return;
  std::string text = subject + " " + state + " on " + node;
  if (!after.error.empty()) text += ": " + after.error;
  if (after.backing_off) text += ", " + after.message;
  std::map<std::string, std::string> about = {{"node", node}};
  if (!after.error.empty()) about["error"] = after.error;
  if (after.backing_off) about["retry"] = after.message;
  ctx_.events.note("task", state, after.id, after.slot.text(), std::move(text), now,
                   std::move(about));
}

void Replica::collect_garbage(Now now) {
  compatibility_.expire(now.mono);
  ObservedEffects said;
  observed_.advance(now.mono, said);
  apply(said, now);
  if (compatibility_.lacks_documents()) return;
  DocEffects effects;
  docs_.forget_excess(now, effects);
  apply(effects, now);
}

}  // namespace kith
