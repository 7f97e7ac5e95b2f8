#pragma once

// Containers and their events in Docker's JSON, and Docker's filters for them.

#include <string>

#include "api/cluster_socket/container.h"
#include "api/filters.h"
#include "base/json_fwd.h"

namespace kith {

/// An element of `GET /containers/json`.
[[nodiscard]] Json container_summary(const ClusterContainer& container, WallTime now);
/// The answer to `GET /containers/{id}/json`.
[[nodiscard]] Json container_details(const ClusterContainer& container);
/// One line of `GET /events`, without the newline. Empty if `filters` exclude the event.
[[nodiscard]] std::string container_event_json(const ClusterEvent& event, const Filters& filters);

/// 400 for a key or a value that `matches` does not know.
[[nodiscard]] Answer<void> check_container_filters(const Filters& filters);
[[nodiscard]] bool matches(const ClusterContainer& container, const Filters& filters);

}  // namespace kith
