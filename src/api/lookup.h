#pragma once

#include <string_view>
#include <vector>

#include "api/error.h"
#include "cluster/cluster.h"

namespace kith {

// Docker's rule for a name in a URL: the full id, else the exact name, else a prefix of the id.
// 404 `service nope not found`; 400 `service 0 is ambiguous (2 matches found)`. The pointers are
// into the vector handed in.

[[nodiscard]] Answer<const ServiceEntry*> find_service(const std::vector<ServiceEntry>& services,
                                                       std::string_view key);
/// `self` is this node.
/// A reinstalled host is listed twice under its name: then the one that is up, or `down`, is meant.
[[nodiscard]] Answer<const NodeEntry*> find_node(const std::vector<NodeEntry>& nodes,
                                                 std::string_view key, bool down = false);
/// Also by container id.
[[nodiscard]] Answer<const TaskRecord*> find_task(const std::vector<TaskRecord>& tasks,
                                                  std::string_view key);

/// As Docker's clients know it.
[[nodiscard]] const std::string& shown_name(const NetworkDoc& network);
[[nodiscard]] Answer<const NetworkEntry*> find_network(const std::vector<NetworkEntry>& networks,
                                                       std::string_view key);
/// `key` is only the first few characters of an ID. A local network with that name comes first.
[[nodiscard]] bool abbreviates_network(const std::vector<NetworkEntry>& networks,
                                       std::string_view key);
/// `kind` for the words.
[[nodiscard]] Answer<const DataEntry*> find_data(const std::vector<DataEntry>& data, DataKind kind,
                                                 std::string_view key);
/// The task whose container is meant: by its whole id, 12 characters of it or more, or its name,
/// `web.2.<task id>`. nullptr: none.
[[nodiscard]] const TaskRecord* find_container(const std::vector<TaskRecord>& tasks,
                                               std::string_view key);

}  // namespace kith
