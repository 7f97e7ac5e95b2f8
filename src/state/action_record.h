#pragma once

// What each host has done about an action that needs no person: an alert, a scheduled run, a
// snapshot. A host writes only its own record, so a partition overwrites none. Readers merge them.

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"

namespace kith {

class DocStore;

constexpr std::string_view kActionPrefix = "action/";
constexpr size_t kMaxActionName = 200;
constexpr size_t kMaxActionBody = size_t{48} * 1024;

/// The document `action/NAME/HOST`.
struct ActionRecord {
  std::string name;  ///< may contain slashes
  NodeId host;
  std::string body;  ///< a JSON object, which the action defines
  bool operator==(const ActionRecord&) const = default;
};

[[nodiscard]] std::string action_key(std::string_view name, const NodeId& host);
/// Those whose name begins with `prefix`, also of hosts that are down or were removed.
[[nodiscard]] std::vector<ActionRecord> action_records(const DocStore& docs,
                                                       std::string_view prefix);
/// The order in which hosts take on an action. Two hosts have the same order in every list.
[[nodiscard]] std::vector<NodeId> rank_hosts(std::string_view name, std::vector<NodeId> hosts);

}  // namespace kith
