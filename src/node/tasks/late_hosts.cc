#include "node/tasks/late_hosts.h"

#include <algorithm>

namespace kith {

void LateHosts::mark(Situation& situation, std::span<const NodeView> nodes, const NodeId& self,
                     Instant now) {
  if (!situation.synced) return;
  if (until_ == kNever) {
    until_ = now + kBootSpread;
    for (const NodeView& node : nodes)
      if (node.id != self) late_.insert(node.id);
    for (const auto& [name, service] : situation.services) services_.insert(service->id);
  }
  std::erase_if(late_, [&](const NodeId& id) {
    const auto node = std::ranges::lower_bound(nodes, id, {}, &NodeView::id);
    if (now >= until_ || node == nodes.end() || node->id != id || !node->engine.present)
      return true;
    return node->liveness == Liveness::kAlive && node->ready && node->runs_tasks;
  });
  if (late_.empty()) services_.clear();
  if (services_.empty()) return;
  // Taking over from a host that has been up meanwhile is a failover, which is not undone.
  const auto settled_elsewhere = [&](const TaskIndex::Entry& entry) {
    const TaskRecord& task = *entry.record;
    return present(task) && !task.provisional && !late_.contains(task.node);
  };
  for (auto& [slot, facts] : situation.slots) {
    const auto service = situation.services.find(slot.service);
    facts.provisional = service != situation.services.end() && !service->second->spec.rebalanced &&
                        services_.contains(service->second->id) &&
                        std::ranges::none_of(situation.tasks->of(slot), settled_elsewhere);
  }
}

}  // namespace kith
