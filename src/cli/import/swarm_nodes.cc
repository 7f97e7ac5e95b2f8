#include "cli/import/swarm_nodes.h"

#include <algorithm>

#include "base/json.h"
#include "cli/import/swarm_marks.h"
#include "cli/report.h"
#include "placement/constraint.h"
#include "state/swarm_import.h"

namespace kith::swarm {
namespace {

/// Of a node in Docker's API, of either cluster.
NodeView constraint_view(const Json& node) {
  const Json& description = field(node, {"Description"});
  NodeView view;
  view.name = text_at(description, "Hostname");
  view.address = text_at(field(node, {"Status"}), "Addr");
  view.labels = labels_in(field(node, {"Spec", "Labels"}));
  view.engine.os = text_at(field(description, {"Platform"}), "OS");
  view.engine.architecture = text_at(field(description, {"Platform"}), "Architecture");
  view.engine.labels = labels_in(field(description, {"Engine", "Labels"}));
  return view;
}

/// The label of an import, or a task's container, proves which host a node is. Only an idle node
/// is found by its address or its name.
const Json* find_host(const Facts& facts, const Json& node) {
  const std::string id = text_at(node, "ID");
  for (const Json& host : facts.hosts)
    if (field(host, {"labels", kSwarmIdLabel}) == id &&
        facts.containers.contains(text_at(host, "id")))
      return &host;
  std::set<std::string> running;
  for (const Json& task : facts.tasks)
    if (text_at(task, "NodeID") == id && state_of(task) == "running")
      running.insert(task_container(task));
  running.erase("");  // the attachment of a plain container
  const std::string address = text_at(field(node, {"Status"}), "Addr");
  const Json* alike = nullptr;
  for (const Json& host : facts.hosts) {
    if (id == text_at(facts.info, "NodeID") && host["self"] == true) return &host;
    const auto listed = facts.containers.find(text_at(host, "id"));
    const bool answered = listed != facts.containers.end();
    if (answered)
      for (const Json& container : listed->second)
        if (running.contains(text_at(container, "Id"))) return &host;
    if (answered && !running.empty()) continue;
    const std::string at = text_at(host, "address");
    if (at.starts_with(address + ":") || at.starts_with("[" + address + "]") ||
        (alike == nullptr && host["name"] == field(node, {"Description", "Hostname"})))
      alike = &host;
  }
  return alike;
}

/// Empty if the node can take part.
std::string node_fault(const Facts& facts, const Json& json, const Node& node, const Json* host) {
  if (field(json, {"Status", "State"}) != "ready")
    return "is down, so its tasks may still run. Start it. If it is gone for good, run " +
           (node.manager ? facts.in_swarm("node demote " + node.id) + " and then " : "") +
           facts.in_swarm("node rm --force " + node.id);
  if (host == nullptr)
    return "has no kith. Run `kith invite` here, and `kith install --join -` there";
  if (std::ranges::count(strings_in((*host)["features"]), kSwarmLabelsFeature) == 0)
    return "runs kith " + text_at(*host, "version") + ", which is too old for this. Upgrade it";
  if (!facts.containers.contains(node.host_id))
    return "does not answer through kith. `kith doctor` shows why";
  return {};
}

void read_node(const Facts& facts, const Json& json, Plan& plan) {
  const Json& labels = field(json, {"Spec", "Labels"});
  Node node{.id = text_at(json, "ID"),
            .name = text_at(field(json, {"Description"}), "Hostname"),
            .availability = labels.contains(kMarkLabel) ? text_at(labels, kMarkLabel)
                                                        : text_at(json["Spec"], "Availability"),
            .labels = labels.is_object() ? labels : Json::object(),
            .manager = field(json, {"Spec", "Role"}) == "manager",
            .view = constraint_view(json)};
  if (node.availability != "active" && node.availability != "pause" && node.availability != "drain")
    plan.refusals.push_back(
        "node " + node.name + ": " + damaged_mark(node.availability) + "Run " +
        facts.in_swarm("node update --label-rm " + std::string(kMarkLabel) + " " + node.id) +
        ", and check the node's availability");
  else
    plan.begun = labels.contains(kMarkLabel) || plan.begun;
  node.labels.erase(kMarkLabel);
  plan.done = node.labels.erase(kDoneLabel) != 0 || plan.done;
  node.view.labels = node.host_labels();
  node.view.role = labelled_role(node.view);
  const Json* host = find_host(facts, json);
  if (host != nullptr) {
    node.host_id = text_at(*host, "id");
    node.host = text_at(*host, "name");
  }
  if (const std::string fault = node_fault(facts, json, node, host); !fault.empty())
    plan.refusals.push_back("node " + node.name + " " + fault);
  plan.nodes.push_back(std::move(node));
}

}  // namespace

std::map<std::string, std::string> Node::host_labels() const {
  std::map<std::string, std::string> out = labels_in(labels);
  out[kSwarmIdLabel] = id;
  out[kSwarmHostnameLabel] = name;
  out[kSwarmRoleLabel] = manager ? "manager" : "worker";
  return out;
}

void read_nodes(const Facts& facts, Plan& plan) {
  for (const Json& node : facts.nodes) read_node(facts, node, plan);
  std::ranges::sort(plan.nodes, {}, &Node::name);
}

bool swarm_admits(const Node& node, const std::vector<std::string>& constraints) {
  return std::ranges::all_of(constraints, [&](const std::string& expression) {
    auto constraint = parse_constraint(expression);
    if (!constraint) return false;
    if (constraint->key != Constraint::Key::kArchitecture) return matches(*constraint, node.view);
    // Swarm does not know amd64 as x86_64, so it compares them like any other names.
    NodeView named_so;
    named_so.name = node.view.engine.architecture;
    constraint->key = Constraint::Key::kHostname;
    return matches(*constraint, named_so);
  });
}

std::vector<Host> hosts_of(const Facts& facts, const Plan& plan) {
  const bool has_roles = std::ranges::any_of(facts.kith_nodes, [](const Json& node) {
    return field(node, {"Spec", "Labels"}).contains(kSwarmRoleLabel);
  });
  std::vector<Host> out;
  for (const Json& json : facts.kith_nodes) {
    const std::string id = text_at(json, "ID");
    if (!facts.containers.contains(id)) continue;
    Host& host = out.emplace_back();
    host.active = field(json, {"Spec", "Availability"}) == "active";
    host.before = host.after = constraint_view(json);
    if (has_roles) host.before.role = labelled_role(host.before);
    if (const auto node = std::ranges::find(plan.nodes, id, &Node::host_id);
        node != plan.nodes.end()) {
      host.node = &*node;
      for (const auto& [key, value] : node->host_labels()) host.after.labels[key] = value;
    }
    host.after.role = labelled_role(host.after);
  }
  for (Host& host : out)
    for (const Host& other : out) {
      host.before.name_taken |= takes_name(other.before, host.before);
      host.after.name_taken |= takes_name(other.after, host.after);
    }
  return out;
}

}  // namespace kith::swarm
