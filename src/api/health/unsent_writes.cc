#include "api/health/unsent_writes.h"

#include <algorithm>
#include <vector>

#include "base/listed.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "failover/input.h"
#include "failover/policy.h"
#include "state/subject.h"

namespace kith {
namespace {

/// 0 if there is none. The move of a group is stored under any one of its members.
uint64_t last_move_from_here(Cluster& cluster, const SlotKey& slot) {
  const ClusterCopies& copies = cluster.storage()->copies();
  if (const CopySet* set = copies.plan().copy_set_of(slot); set != nullptr && set->transfer)
    return 0;
  std::vector<SlotKey> group = copies.plan().group_of(slot);
  group.push_back(slot);
  uint64_t last = 0;
  for (const SlotKey& member : group)
    if (const TransferDoc* move =
            copies.last_move({member.service, std::max(member.index, 1U), {}});
        move != nullptr && move->from == cluster.self() && move->refused.empty())
      last = std::max(last, move->decisions);
  return last;
}

}  // namespace

CarriedSlots slots_to_carry(Cluster& cluster) {
  CarriedSlots out;
  if (cluster.storage() == nullptr || cluster.nodes().size() < 2) return out;
  for (const TaskRecord& task : cluster.tasks())
    if (task.node == cluster.self() && task.exclusive_volumes &&
        task.desired == TaskState::kRunning)
      for (const ServiceEntry& service : cluster.services_matching(task.service_id))
        if (service.doc.id == task.service_id && service.doc.spec.replicas == 1 &&
            keeps_anonymous_volumes(service.doc.spec))
          out[task.slot] = last_move_from_here(cluster, task.slot);
  return out;
}

std::string uncarried_volumes(Cluster& cluster, const CarriedSlots& before) {
  std::vector<std::string> names;
  for (const auto& [slot, earlier] : before)
    // `unsent_writes` speaks of a slot with a standby, or whose move is under way.
    if (cluster.storage()->copies().plan().copy_set_of(slot) == nullptr &&
        last_move_from_here(cluster, slot) <= earlier)
      names.push_back(slot.text());
  if (names.empty()) return {};
  return "the anonymous volumes of " + listed(names) +
         " have not moved, so that data is only on the host that left. Keep its volumes";
}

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
      names.push_back(Subject::of(set.name()).text());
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
