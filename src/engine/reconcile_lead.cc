// How long a task keeps running after it is withdrawn from traffic.

#include <algorithm>

#include "engine/reconcile.h"
#include "state/cluster_socket.h"

namespace kith {
namespace {

bool share_a_network(const ServiceSpec& one, const ServiceSpec& other) {
  return std::ranges::any_of(one.networks, [&](const NetworkRef& network) {
    return std::ranges::count(other.networks, network.target, &NetworkRef::target) > 0;
  });
}

bool behind_a_proxy(const ServiceDoc& service, const Situation& situation) {
  return std::ranges::any_of(situation.services, [&](const auto& named) {
    const ServiceDoc& proxy = *named.second;
    return proxy.name != service.name && share_a_network(service.spec, proxy.spec) &&
           wants_cluster_socket(proxy.spec_json);
  });
}

}  // namespace

Duration Reconciler::lead_of(const TaskRecord& task, const LocalSlot& local) const {
  const ServiceDoc* service = service_of(task.slot);
  // A lease may run out during a long wait, which would cut the grace period short.
  if (service == nullptr || local.leased || !behind_a_proxy(*service, situation_))
    return config_.stop_lead;
  // Without another replica to take the requests, a longer wait only lengthens the outage.
  bool relieved = false;
  const auto consider = [&](const TaskRecord& other) {
    relieved = relieved || (other.service_id == task.service_id && healthy(other));
  };
  each_task(consider);
  situation_.tasks->each_of(service->name, [&](const TaskIndex::Entry& entry) {
    if (!peer_of(entry).hidden) consider(*entry.record);
  });
  return relieved ? config_.proxied_stop_lead : config_.stop_lead;
}

}  // namespace kith
