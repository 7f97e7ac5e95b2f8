#pragma once

#include <string>

#include "cluster/cluster.h"
#include "io/http_server.h"

namespace kith {

// The routes under /kith/v1/conflicts/{id}.

/// 12 hexadecimal digits, equal on every node.
[[nodiscard]] std::string conflict_id(const ConflictEntry& conflict);

/// Why a restore would stop the service, and what to do instead. Empty if it would not.
[[nodiscard]] std::string restore_obstacle(const ConflictEntry& conflict);
/// Why dismissing it would keep services from starting. Empty: it would not.
[[nodiscard]] std::string dismissal_obstacle(const ConflictEntry& conflict);

/// The conflict, with the version that is in effect now as `current`.
void show_conflict(const ExchangePtr& exchange, const Cluster& cluster, const std::string& id);
/// Writes the overwritten version again, as a new change. The conflict stays listed.
void restore_conflict(const ExchangePtr& exchange, Cluster& cluster, const std::string& id);
/// Removes it from this node's list.
void dismiss_conflict(const ExchangePtr& exchange, Cluster& cluster, const std::string& id);

}  // namespace kith
