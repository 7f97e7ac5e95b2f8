#pragma once

// What there is to send. All text is as PublicView shows it.

#include <optional>
#include <vector>

#include "alerts/tracker.h"
#include "cluster/cluster.h"

namespace kith {

/// The fault of a failed host also names the projects that another failure would stop.
[[nodiscard]] std::vector<Fault> faults_to_send(Cluster& cluster, std::vector<Fault> faults);

/// The failovers and rollbacks that the documents show, to every host and after any restart. A
/// failover shows until the old primary has yielded. Rollbacks before `since` are left out.
[[nodiscard]] std::vector<alerts::Event> events_to_send(Cluster& cluster, WallTime since);

/// A failover to this host, which the documents may show for less than a tick.
[[nodiscard]] std::optional<alerts::Event> failover_in(const ClusterEvent& event, Cluster& cluster);
/// By the mutes that are in force.
[[nodiscard]] alerts::Muted muted_names(Cluster& cluster, WallTime now);

}  // namespace kith
