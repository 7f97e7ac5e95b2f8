#include "api/validate/home_check.h"

#include <algorithm>

#include "placement/constraint.h"

namespace kith {
namespace {

bool suits(const NodeEntry& node, const std::vector<std::string>& expressions) {
  const auto constraints = parse_constraints(expressions);
  return constraints && std::ranges::all_of(*constraints, [&](const Constraint& constraint) {
           return matches(constraint, node.view);
         });
}

bool takes_work(const NodeView& node) {
  return node.liveness == Liveness::kAlive && node.availability == Availability::kActive &&
         node.runs_tasks;
}

/// A home that the constraints of now rule out would be waited for.
std::string mend(const std::string& slot, const ServiceSpec& wanted, const ServiceSpec& current,
                 const std::vector<NodeEntry>& nodes) {
  const auto to = std::ranges::find_if(nodes, [&](const NodeEntry& node) {
    return takes_work(node.view) && suits(node, wanted.constraints);
  });
  if (to == nodes.end()) return "no other host suits its constraints now: change them";
  const std::string& name = to->view.name;
  // Which copy is the right one only the user knows, so this does not advise copying either way.
  return "`kith volume ls` shows each host's copy with its size and age. To run it on what " +
         name + " has, " + (suits(*to, current.constraints) ? "" : "remove the old constraints, ") +
         "run `kith move --no-copy " + slot + " " + name + "`, and then add the constraint. What " +
         name + " lacks starts empty";
}

}  // namespace

Answer<void> check_homes(const std::string& spec_json, const ServiceDoc& current,
                         const std::vector<NodeEntry>& nodes) {
  const auto wanted = parse_service_spec(spec_json);
  if (!wanted || wanted->failover != Failover::kPinned ||
      current.spec.failover != Failover::kPinned)
    return {};
  const std::vector<std::string>& known = current.spec.constraints;
  for (const auto& [index, home] : current.homes) {
    // `kith move` knows no slot that is scaled away.
    if (index > std::min(wanted->replicas, current.spec.replicas)) break;
    if (current.storage.tentative.contains(index)) continue;
    const auto node = std::ranges::find(
        nodes, home, [](const NodeEntry& one) -> const NodeId& { return one.view.id; });
    if (node == nodes.end() || !node->info) continue;
    for (const std::string& expression : wanted->constraints) {
      if (std::ranges::find(known, expression) != known.end()) continue;
      const auto constraint = parse_constraint(expression);
      if (!constraint || matches(*constraint, node->view)) continue;
      const std::string slot = SlotKey{current.name, index, {}}.text();
      return refuse(400, "service " + current.name + ": constraint " + expression + " rules out " +
                             node->view.name + ", the home of " + slot + ": " +
                             mend(slot, *wanted, current.spec, nodes));
    }
  }
  return {};
}

}  // namespace kith
