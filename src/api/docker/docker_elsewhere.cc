// DockerApi: containers of services that run on other hosts, as if they ran here.

#include <algorithm>

#include "api/docker/docker_api.h"
#include "api/json.h"
#include "api/lookup.h"
#include "engine/api_version.h"

namespace kith {
namespace {

constexpr size_t kMaxExecs = 1024;  // remembered; who starts one asks for it at once

/// Nothing of a node that is not known.
NodeView view_of(const std::vector<NodeEntry>& nodes, const NodeId& node) {
  const auto entry = std::ranges::find(nodes, node, [](const NodeEntry& n) { return n.view.id; });
  return entry == nodes.end() ? NodeView() : entry->view;
}

}  // namespace

bool DockerApi::route_elsewhere(const Call& call) {
  const std::string_view key = call.segment(1);
  if (call.segment(0) == "exec") {
    const auto at = std::ranges::find(execs_, key, &std::pair<std::string, NodeId>::first);
    if (at == execs_.end()) return false;
    forward_to(at->second, call);
    return true;
  }
  if (call.path.size() < 3 && call.method() != "DELETE") return false;
  const auto tasks = cluster_.tasks();
  const TaskRecord* task = find_container(tasks, key);
  if (task == nullptr || task->node == cluster_.self()) return false;
  forward_to(task->node, call);
  return true;
}

/// By a tunnel, to that node's API: what it passes to its engine comes back as it is.
void DockerApi::forward_to(const NodeId& node, const Call& call) {
  const auto nodes = cluster_.nodes();
  const NodeView there = view_of(nodes, node);
  ForwardOptions options;
  options.peer = "node " + (there.name.empty() ? node.docker_id() : there.name);
  options.reach = [this, node] { return cluster_.reach(node); };
  // The client agreed on a version with this host's engine: another may not know it.
  const std::string& target = call.exchange->request().target;
  const std::string& version = there.engine.api_version;
  const ApiVersion asked = ApiVersion::parse(target.substr(1, target.find('/', 1) - 1));
  const bool differs = version != view_of(nodes, cluster_.self()).engine.api_version;
  if (!version.empty() && asked.known() && (differs || asked > ApiVersion::parse(version)))
    options.target = "/v" + version + target.substr(target.find('/', 1));
  if (call.segment(0) == "containers" && call.segment(2) == "exec") {
    options.wants_rewrite = [](const HttpResponseHead& head) { return head.status == 201; };
    options.rewrite = [this, node](HttpResponseHead&, std::string& body) {
      const auto made = parse_json(body);
      if (!made || !made->is_object()) return;
      execs_.emplace_back(text_of(member(*made, "Id")), node);
      if (execs_.size() > kMaxExecs) execs_.pop_front();
    };
  }
  proxy_.forward(call.exchange, std::move(options));
}

}  // namespace kith
