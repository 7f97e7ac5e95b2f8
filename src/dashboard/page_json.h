#pragma once

#include <string>

#include "api/error.h"
#include "cluster/cluster.h"

namespace kith {

// What the web client shows. web/types.ts describes the same shapes. Both ship in one binary, so
// they may change together in any release.

/// Hosts, services, the tasks that have not ended, the causes of trouble, and the newest events. It
/// has no current time, so its ETag changes only when the cluster does. The service that stands for
/// a protected host is left out.
[[nodiscard]] std::string state_json(Cluster& cluster, WallTime now);
/// By service id, for the services that the loss of some host would harm.
[[nodiscard]] std::string survival_json(Cluster& cluster, WallTime now);
[[nodiscard]] std::string events_json(const Cluster& cluster);
/// The service's spec without registry credentials and environment values, and its tasks with those
/// that have ended.
[[nodiscard]] Answer<std::string> service_detail_json(const Cluster& cluster,
                                                      const std::string& service);
/// What would become of each task if the host died now.
[[nodiscard]] Answer<std::string> host_loss_json(Cluster& cluster, const std::string& host);

}  // namespace kith
