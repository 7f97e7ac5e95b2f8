#pragma once

// What the agent finds out about its host and data_dir before it starts its Node.

#include <string>
#include <vector>

#include "agent/config.h"
#include "base/ids.h"

namespace kith {

constexpr size_t kMaxHardwareAddresses = 16;

/// The MAC addresses of the network cards, and of the interfaces named in `devices`. Sorted.
[[nodiscard]] std::vector<std::string> hardware_addresses(const std::vector<std::string>& devices);

/// Whether the configuration and its key file are as they were when an agent last started on
/// data_dir. Ask before this start's epoch is saved.
[[nodiscard]] bool unchanged_since_last_start(const Config& config);

/// What follows `kith reset` and `kith confirm` in a message: ` --config FILE`, or nothing.
[[nodiscard]] std::string command_options(const Config& config);

/// `name`, or a name with the start of the node's ID if this host was a copy of a host named so. A
/// namesake with the same volumes would inherit the original's pinned services.
[[nodiscard]] std::string unclaimed_name(const std::string& name, const std::string& data_dir,
                                         const NodeId& node);

}  // namespace kith
