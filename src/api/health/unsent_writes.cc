#include "api/health/unsent_writes.h"

#include <algorithm>
#include <vector>

#include "base/listed.h"
#include "cluster/cluster_storage.h"
#include "failover/input.h"

namespace kith {

std::string unsent_writes(Cluster& cluster, const NodeId& node) {
  if (cluster.storage() == nullptr) return {};
  const FailoverInput placement = cluster.storage()->placement();
  const auto host = std::ranges::find(placement.storage.hosts, node, &StorageView::Host::id);
  if (host == placement.storage.hosts.end()) return {};
  std::vector<std::string> names;
  std::vector<std::string> moving;
  for (const CopySet& set : placement.plan.copy_sets) {
    if (set.since.empty() && set.transfer && set.host == node)
      moving.push_back(set.name());
    else if (!set.items.empty() && set.primary == node)
      names.push_back(set.name());
  }
  const std::string unmoved =
      moving.empty() ? ""
                     : "the move of " + listed(moving) +
                           " has not finished, so that data is only on the host that left. Keep "
                           "its volumes";
  if (host->copies == nullptr) return unmoved;
  // A service with no replicas has no set, and its standby has not followed the last writes.
  const auto primary = [&](const StorageNeed& need) {
    const PublishedCopy* record = host->copies->find(need.item);
    return record != nullptr && record->copy.role == CopyRole::kPrimary;
  };
  for (const StorageView::Service& service : placement.storage.services)
    if (service.doc->spec.replicas == 0 && service.needs->copies.count >= 2 &&
        (std::ranges::any_of(service.needs->items, primary) ||
         std::ranges::any_of(service.needs->anonymous, primary)))
      names.push_back(service.doc->name);
  if (names.empty()) return unmoved;
  return (unmoved.empty() ? "" : unmoved + ". Also, ") + "no standby took over " + listed(names) +
         ", so the latest writes may be only on the host that left. Keep its volumes. To hand them "
         "over, start kith there again before a standby is promoted, and drain that host";
}

}  // namespace kith
