#include "api/health/health_json.h"

#include <optional>

#include "api/health/disk_use.h"
#include "base/json.h"
#include "cluster/cluster_storage.h"
#include "failover/input.h"
#include "probes/cluster_view.h"
#include "projects/protection_checks.h"
#include "projects/readiness.h"

namespace kith {

std::string health_json(Cluster& cluster, bool survival, WallTime now) {
  std::optional<FailoverInput> placement;
  if (cluster.storage() != nullptr) placement.emplace(cluster.storage()->placement());
  auto services = service_health(cluster.services(), cluster.tasks(), cluster.nodes(),
                                 placement ? &*placement : nullptr, now);
  if (survival && placement) add_survival(services, checked_forecasts(cluster_view(cluster)));
  JsonList out;
  for (const ServiceHealth& service : services) out.add(to_json(service));
  return out.finish();
}

std::string host_json(Cluster& cluster, const std::string& name, WallTime now) {
  Json disks = Json::array();
  if (cluster.storage() != nullptr)
    for (const DiskUse& disk : cluster.storage()->disks())
      disks.push_back({{"use", disk.use},
                       {"path", disk.path},
                       {"size_bytes", disk.size_bytes},
                       {"available_bytes", disk.available_bytes},
                       {"inodes", disk.inodes},
                       {"available_inodes", disk.available_inodes}});
  return dump(Json{{"node", name},
                   {"time_ms", now.ms},
                   {"disks", std::move(disks)},
                   {"docker_socket", cluster.engine_socket()}});
}

}  // namespace kith
