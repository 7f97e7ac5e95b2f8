#include "node/images/standby_plan.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/hash.h"
#include "failover/policy.h"

namespace kith {
namespace {

/// No registry can replace an image that was built on a host.
constexpr size_t kCopiesOfABuild = 2;

}  // namespace

StandbyPlan::StandbyPlan(std::vector<NodeView> nodes, const Assignment& assignment,
                         std::map<std::string, ImagePin> pins)
    : nodes_(std::move(nodes)), pins_(std::move(pins)) {
  for (const auto& [name, pin] : pins_) {
    std::set<NodeId>& hosts = hosts_[name];
    const auto service = assignment.services.find(name);
    if (service == assignment.services.end()) continue;
    for (const SlotTarget& slot : service->second.slots) {
      if (slot.target.none()) continue;
      hosts.insert(slot.target);
      if (slot.slot.node.none()) failures_.insert(slot.target);
    }
  }
}

void StandbyPlan::add_loss(HostLoss& loss) {
  for (const TaskFate& fate : loss.without(failures_.extract(failures_.begin()).value()))
    if (const auto hosts = hosts_.find(fate.slot.service); hosts != hosts_.end() && !fate.to.none())
      hosts->second.insert(fate.to);
}

/// Those of `hosts` that the pin applies to, and for a build enough others to survive a failure.
std::set<NodeId> StandbyPlan::with_keepers(const ImagePin& pin,
                                           const std::set<NodeId>& hosts) const {
  std::set<NodeId> out;
  std::vector<std::tuple<bool, uint64_t, NodeId>> others;
  for (const NodeView& node : nodes_) {
    if (!pin.applies_to(platform_text(node.engine.os, node.engine.architecture))) continue;
    if (hosts.contains(node.id))
      out.insert(node.id);
    else if (pin.built && is_reachable(node) &&
             node.runs_tasks)  // the builder first: it needs no copy
      others.emplace_back(node.id != pin.node, stable_hash(pin.name + node.id.hex()), node.id);
  }
  std::ranges::sort(others);
  for (const auto& other : others)
    if (out.size() < kCopiesOfABuild) out.insert(std::get<NodeId>(other));
  return out;
}

std::set<std::string> StandbyPlan::services_of(const NodeId& node) const {
  std::set<std::string> out;
  for (const auto& [name, hosts] : hosts_)
    if (with_keepers(pins_.at(name), hosts).contains(node)) out.insert(name);
  return out;
}

}  // namespace kith
