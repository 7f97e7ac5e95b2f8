#include "api/lookup.h"

#include <algorithm>
#include <string>

namespace kith {
namespace {

template <class T, class IdOf, class NameOf>
Answer<const T*> find_one(const char* kind, const std::vector<T>& all, std::string_view key,
                          IdOf id_of, NameOf name_of) {
  const T* found = nullptr;
  size_t count = 0;
  const auto collect = [&](auto matches) {
    for (const T& one : all)
      if (matches(one)) found = &one, ++count;
    return count > 0;
  };
  const std::string text(key);
  if (!key.empty() && !collect([&](const T& one) { return id_of(one) == key; }) &&
      !collect([&](const T& one) { return name_of(one) == key; }))
    collect([&](const T& one) { return id_of(one).starts_with(key); });
  if (count == 0) return refuse(404, kind + (" " + text) + " not found");
  if (count > 1)
    return refuse(
        400, kind + (" " + text) + " is ambiguous (" + std::to_string(count) + " matches found)");
  return found;
}

}  // namespace

Answer<const ServiceEntry*> find_service(const std::vector<ServiceEntry>& services,
                                         std::string_view key) {
  return find_one(
      "service", services, key, [](const ServiceEntry& s) { return s.doc.id; },
      [](const ServiceEntry& s) { return s.doc.name; });
}

Answer<const NodeEntry*> find_node(const std::vector<NodeEntry>& nodes, std::string_view key,
                                   bool down) {
  const auto meant = [&](const NodeEntry& node) {
    const Liveness liveness = node.view.liveness;
    return node.view.name == key &&
           down == (liveness == Liveness::kDead || liveness == Liveness::kLeft);
  };
  if (key == "self")
    for (const NodeEntry& node : nodes)
      if (node.self) return &node;
  if (std::ranges::count_if(nodes, meant) == 1) return &*std::ranges::find_if(nodes, meant);
  return find_one(
      "node", nodes, key, [](const NodeEntry& n) { return n.view.id.docker_id(); },
      [](const NodeEntry& n) { return n.view.name; });
}

Answer<const TaskRecord*> find_task(const std::vector<TaskRecord>& tasks, std::string_view key) {
  return find_one(
      "task", tasks, key, [](const TaskRecord& t) { return t.id; },
      [](const TaskRecord& t) { return t.container_id; });
}

const std::string& shown_name(const NetworkDoc& network) {
  const auto own = network.labels.find(kIngressNameLabel);
  return network.id == kIngressId && own != network.labels.end() ? own->second : network.name;
}

Answer<const NetworkEntry*> find_network(const std::vector<NetworkEntry>& networks,
                                         std::string_view key) {
  return find_one(
      "network", networks, key, [](const NetworkEntry& n) { return n.doc.id; },
      [](const NetworkEntry& n) { return shown_name(n.doc); });
}

bool abbreviates_network(const std::vector<NetworkEntry>& networks, std::string_view key) {
  constexpr size_t kShortId = 12;
  const auto found = find_network(networks, key);
  if (!found) return found.error().status != 404;
  return key.size() < kShortId && (*found)->doc.id != key && shown_name((*found)->doc) != key;
}

Answer<const DataEntry*> find_data(const std::vector<DataEntry>& data, DataKind kind,
                                   std::string_view key) {
  return find_one(
      kind == DataKind::kSecret ? "secret" : "config", data, key,
      [](const DataEntry& d) { return d.doc->id; }, [](const DataEntry& d) { return d.doc->name; });
}

const TaskRecord* find_container(const std::vector<TaskRecord>& tasks, std::string_view key) {
  constexpr size_t kShortId = 12;
  const TaskRecord* found = nullptr;
  for (const TaskRecord& task : tasks) {
    if (task.container_id.empty()) continue;
    const bool by_id = key.size() >= kShortId && task.container_id.starts_with(key);
    if (!by_id && key != task.slot.text() + "." + task.id) continue;
    if (found != nullptr) return nullptr;  // ambiguous: the engine's to say
    found = &task;
  }
  return found;
}

}  // namespace kith
