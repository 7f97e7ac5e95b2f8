#include "probes/cluster_view.h"

#include <utility>

#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "failover/policy.h"
#include "probes/host_evidence.h"
#include "projects/protection_checks.h"

namespace kith {

Operations operations_of(const Cluster& cluster) {
  std::set<NodeId> reachable = {cluster.self()};
  for (const NodeEntry& node : cluster.nodes())
    if (is_reachable(node.view)) reachable.insert(node.view.id);
  return Operations::read(cluster.actions(kOperationAction), cluster.actions(kRestoreAction),
                          cluster.data(DataKind::kConfig), std::move(reachable), read_now().wall);
}

ClusterView cluster_view(Cluster& cluster) {
  ClusterView out{.self = cluster.self(),
                  .now = read_now(),
                  .nodes = cluster.nodes(),
                  .services = cluster.services(),
                  .tasks = cluster.tasks(),
                  .configs = cluster.data(DataKind::kConfig),
                  .networks = cluster.networks(),
                  .operations = operations_of(cluster),
                  .status = [&cluster] { return cluster.status(); }};
  if (ClusterStorage* storage = cluster.storage()) {
    out.placement.emplace(storage->placement());
    out.copier = &storage->copies().copier();
    out.evidence = [storage](const NodeId& host) { return storage->evidence().find(host); };
  }
  return out;
}

void refresh_evidence(Cluster& cluster, std::function<void()> done, Duration age) {
  if (cluster.storage() == nullptr) return done();
  HostEvidence& evidence = cluster.storage()->evidence();
  evidence.after_start([&cluster, &evidence, age, done = std::move(done)] {
    if (cluster.storage()->copies().plan().copy_sets.empty()) return done();
    const ClusterView view = cluster_view(cluster);
    std::vector<NodeId> primaries;
    for (const CopySet& set : view.copy_sets())
      if (set.policy.unit) primaries.push_back(set.primary);
    evidence.set_primaries(std::move(primaries));
    evidence.refresh(checked_hosts(view), age, done);
  });
}

}  // namespace kith
