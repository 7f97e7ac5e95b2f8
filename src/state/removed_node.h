#pragma once

// `removed/<node id, hex>`: a mark that keeps a removed node out. Its entry in the roster cannot do
// that, because each node writes its own.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"

namespace kith {

class DocStore;
class SharedRing;

constexpr std::string_view kRemovedFeature = "removed-nodes";
constexpr std::string_view kRemovedPrefix = "removed/";

[[nodiscard]] std::string removed_key(const NodeId& node);
[[nodiscard]] std::optional<NodeId> node_of_removed_key(std::string_view key);
/// `key_id`: of the cluster's primary key.
[[nodiscard]] std::string removal_mark(const std::string& name, uint64_t key_id);

struct RemovedNode {
  NodeId node;
  std::string name = {};  ///< empty without a mark
  bool marked = false;    ///< false: only its roster entry was deleted, so it can join again
  bool has_key = false;   ///< the cluster's key has not changed since
};
/// Those that are not banned, by ID.
[[nodiscard]] std::vector<RemovedNode> removed_nodes(const DocStore& docs, const SharedRing& ring);
/// What the node can still do, and the fix.
[[nodiscard]] std::string removal_advice(const RemovedNode& removed);

}  // namespace kith
