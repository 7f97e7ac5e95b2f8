#include "state/removed_node.h"

#include <algorithm>

#include "base/json.h"
#include "gossip/shared_ring.h"
#include "state/json_read.h"
#include "store/doc_store.h"

namespace kith {
namespace {

std::optional<NodeId> node_after(std::string_view prefix, std::string_view key) {
  return key.starts_with(prefix) ? NodeId::from_hex(key.substr(prefix.size())) : std::nullopt;
}

}  // namespace

std::string removed_key(const NodeId& node) {
  return std::string(kRemovedPrefix) + node.hex();
}

std::optional<NodeId> node_of_removed_key(std::string_view key) {
  return node_after(kRemovedPrefix, key);
}

std::string removal_mark(const std::string& name, uint64_t key_id) {
  return dump_sorted(
      {{"name", name}, {"key", key_id_text(key_id)}, {"requires", Json::array({kRemovedFeature})}});
}

std::vector<RemovedNode> removed_nodes(const DocStore& docs, const SharedRing& ring) {
  // A key that was made before the removal may have become the primary only after it.
  const Stamp key_made = ring.live().at(ring.primary_id()).created;
  std::vector<RemovedNode> all;
  const std::vector<Document> unlisted = docs.removals("roster/");
  std::vector<const Document*> documents = docs.list(kRemovedPrefix);
  for (const Document& entry : unlisted) documents.push_back(&entry);
  for (const Document* document : documents) {
    const auto node = node_after(document->deleted ? "roster/" : kRemovedPrefix, document->key);
    if (!node || ring.banned(*node)) continue;
    if (document->deleted && docs.find(removed_key(*node)) != nullptr) continue;
    RemovedNode removed{.node = *node, .marked = !document->deleted};
    std::string key;
    if (const auto mark = parse_object(document->body)) {
      json_read::Fault ignored;
      const json_read::Value fields(&*mark, "", ignored);
      fields["name"].read(removed.name);
      fields["key"].read(key);
    }
    removed.has_key = key == key_id_text(ring.primary_id()) || key_made <= document->version.stamp;
    all.push_back(std::move(removed));
  }
  std::ranges::sort(all, {}, &RemovedNode::node);
  return all;
}

std::string removal_advice(const RemovedNode& removed) {
  const std::string id = removed.node.docker_id();
  const std::string ban = "`kith node rm --force " + id + "` bans it and rotates the key";
  if (removed.marked)
    return "the removed host " + removed.name + " still has the cluster key. If someone else may " +
           "get at its disk, " + ban;
  return "the removed node " + id +
         " joins again if its agent starts, because a host with an older or unknown version of "
         "kith was a member at its removal. " +
         ban;
}

}  // namespace kith
