#include "node/images/standby_plan.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/hash.h"

namespace kith {
namespace {

/// No registry can replace an image that was built on a host.
constexpr size_t kCopiesOfABuild = 2;

}  // namespace

StandbyPlan::StandbyPlan(PlacementView view, const Assignment& assignment,
                         std::map<std::string, ImagePin> pins)
    : view_(std::move(view)), ring_(view_), pins_(std::move(pins)) {
  add_targets(assignment);
  for (const auto& [name, service] : assignment.services)
    for (const SlotTarget& slot : service.slots)
      if (!slot.target.none() && slot.slot.node.none() && pins_.contains(name))
        failures_.insert(slot.at_node);
}

void StandbyPlan::step() {
  NodeView& node = view_.nodes[failures_.extract(failures_.begin()).value()];
  const Liveness before = std::exchange(node.liveness, Liveness::kDead);
  add_targets(assign(view_, ring_));
  node.liveness = before;
}

void StandbyPlan::add_targets(const Assignment& assignment) {
  for (const auto& [name, pin] : pins_) {
    std::set<NodeId>& hosts = hosts_[name];
    const auto service = assignment.services.find(name);
    if (service == assignment.services.end()) continue;
    for (const SlotTarget& slot : service->second.slots)
      if (!slot.target.none()) hosts.insert(slot.target);
  }
}

/// Those of `hosts` that the pin applies to, and for a build enough others to survive a failure.
std::set<NodeId> StandbyPlan::with_keepers(const ImagePin& pin,
                                           const std::set<NodeId>& hosts) const {
  std::set<NodeId> out;
  std::vector<std::tuple<bool, uint64_t, NodeId>> others;
  for (const NodeView& node : view_.nodes) {
    if (!pin.applies_to(platform_text(node.engine.os, node.engine.architecture))) continue;
    const bool reachable = node.liveness == Liveness::kAlive || node.liveness == Liveness::kSuspect;
    if (hosts.contains(node.id))
      out.insert(node.id);
    else if (pin.built && reachable && node.runs_tasks)  // the builder first: it needs no copy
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
