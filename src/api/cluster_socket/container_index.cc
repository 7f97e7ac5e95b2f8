#include "api/cluster_socket/container_index.h"

#include <algorithm>
#include <utility>

#include "api/words.h"

namespace kith {
namespace {

bool differs_beyond_health(ClusterContainer before, const ClusterContainer& after) {
  before.health = after.health;
  return before != after;
}

}  // namespace

class ContainerIndex::Reader final : public Cluster::Subscription {
 public:
  Reader(std::list<Cluster::EventSink>& sinks, Cluster::EventSink sink)
      : sinks_(sinks), at_(sinks.insert(sinks.end(), std::move(sink))) {}
  ~Reader() override { sinks_.erase(at_); }

 private:
  std::list<Cluster::EventSink>& sinks_;
  std::list<Cluster::EventSink>::iterator at_;
};

ContainerIndex::ContainerIndex(Loop& loop, Cluster& cluster, DiscoveryFeed feed,
                               std::function<void()> on_loaded)
    : cluster_(cluster),
      feed_(std::move(feed)),
      on_loaded_(std::move(on_loaded)),
      refresh_(loop, [this] { refresh(); }),
      inspector_(loop, cluster, [this] { changed(); }),
      local_(loop, cluster.engine_socket(), [this] { changed(); }),
      cluster_events_(cluster.subscribe([this](const ClusterEvent&) { changed(); })) {
  refresh_.start({});
}

void ContainerIndex::changed() {
  if (!refresh_.active()) refresh_.start(kCoalesce);
}

void ContainerIndex::refresh() {
  Containers now = collect();
  if (loaded_) return announce(std::exchange(containers_, std::move(now)));
  if (!feed_.synced() || !local_.settled() || !inspector_.settled()) return;
  containers_ = std::move(now);
  loaded_ = true;
  on_loaded_();
}

ContainerIndex::Containers ContainerIndex::collect() {
  const NodeId self = cluster_.self();
  std::map<NodeId, NodeView> reachable;
  for (NodeEntry& node : cluster_.nodes())
    if (node.view.liveness <= Liveness::kSuspect) reachable[node.view.id] = std::move(node.view);
  std::map<std::string, ServiceDoc> services;
  for (ServiceEntry& service : cluster_.services())
    services[service.doc.id] = std::move(service.doc);
  const std::vector<NetworkEntry> networks = cluster_.networks();

  std::map<std::string, ContainerInspector::Wanted> wanted;
  Containers out;
  // Null unless the container has been inspected.
  const auto add = [&](const std::string& id, const ContainerInspector::Wanted& where,
                       std::span<const Attachment> attachments) -> ClusterContainer* {
    wanted[id] = where;
    const ClusterContainer* inspected = inspector_.find(id);
    // The records of a host that has just rebooted may still say that its containers run.
    if (inspected == nullptr || inspected->exited) return nullptr;
    ClusterContainer& container = out[id] = *inspected;
    if (where.node == self)
      use_local_networks(container, networks);
    else
      use_remote_networks(container, reachable.at(where.node), attachments, networks);
    return &container;
  };

  for (const TaskRecord& task : cluster_.tasks()) {
    if (!is_discoverable(task) || !reachable.contains(task.node)) continue;
    const auto service = services.find(task.service_id);
    if (ClusterContainer* container = add(task.container_id, {task.node}, task.attachments))
      describe_task(*container, task, service == services.end() ? nullptr : &service->second);
  }
  for (const ContainerRecord& record : feed_.standalone()) {
    if (!record.running || record.node == self || !reachable.contains(record.node)) continue;
    if (ClusterContainer* container = add(record.id, {record.node}, record.attachments)) {
      container->name = record.name;
      container->health = Health::kNone;  // it is not replicated, and the cached one would go stale
    }
  }
  for (const auto& [id, revision] : local_.containers())
    if (const ClusterContainer* container = add(id, {self, revision}, {});
        container != nullptr && !container->running)
      out.erase(id);
  inspector_.want(wanted);
  return out;
}

void ContainerIndex::announce(const Containers& before) {
  for (const auto& [id, container] : before) {
    if (containers_.contains(id)) continue;
    emit(container, "die");
    emit(container, "stop");
  }
  for (const auto& [id, container] : containers_) {
    const auto old = before.find(id);
    const bool known = old != before.end();
    // Proxies reload on few actions, so a new address or name is announced as a start too.
    if (!known || differs_beyond_health(old->second, container)) emit(container, "start");
    if (container.health != (known ? old->second.health : Health::kNone) &&
        container.health > Health::kStarting)
      emit(container, "health_status: " + std::string(health_word(container.health)));
  }
}

void ContainerIndex::emit(const ClusterContainer& container, std::string action) {
  ClusterEvent event{read_now().wall, "container", std::move(action), container.id,
                     container.name,  {},          container.labels};
  event.attributes["image"] = container.image;
  event.attributes["name"] = container.name;
  for (const Cluster::EventSink& sink : sinks_) sink(event);
  recent_.push_back(std::move(event));
  if (recent_.size() > kMaxRecentEvents) recent_.pop_front();
}

Answer<const ClusterContainer*> ContainerIndex::find(const std::string& key) const {
  if (const auto at = containers_.find(key); at != containers_.end()) return &at->second;
  std::vector<const ClusterContainer*> named;
  std::vector<const ClusterContainer*> prefixed;
  for (const auto& [id, container] : containers_) {
    const bool has_name =
        container.name == key || std::ranges::count(container.other_names, key) > 0;
    if (has_name && container.local) return &container;
    if (has_name) named.push_back(&container);
    if (!key.empty() && id.starts_with(key)) prefixed.push_back(&container);
  }
  const auto& found = named.empty() ? prefixed : named;
  if (found.empty()) return refuse(404, "No such container: " + key);
  if (found.size() > 1)
    return refuse(400, "container " + key + " is ambiguous (" + std::to_string(found.size()) +
                           " matches found); use its full ID");
  return found.front();
}

std::unique_ptr<Cluster::Subscription> ContainerIndex::subscribe(Cluster::EventSink sink) {
  return std::make_unique<Reader>(sinks_, std::move(sink));
}

std::vector<ClusterEvent> ContainerIndex::recent_events() const {
  return {recent_.begin(), recent_.end()};
}

}  // namespace kith
