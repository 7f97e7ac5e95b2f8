// DockerApi: containers of services that run on other hosts, as if they ran here.

#include <algorithm>

#include "api/container_names.h"
#include "api/docker/docker_api.h"
#include "api/lookup.h"
#include "api/network_json.h"
#include "base/json.h"
#include "engine/api_version.h"

namespace kith {
namespace {

constexpr size_t kMaxExecs = 1024;  // remembered; who starts one asks for it at once

/// Nothing of a node that is not known.
NodeView view_of(const std::vector<NodeEntry>& nodes, const NodeId& node) {
  const auto entry = std::ranges::find(nodes, node, [](const NodeEntry& n) { return n.view.id; });
  return entry == nodes.end() ? NodeView() : entry->view;
}

/// `target` with another container's name or id.
std::string with_container(const std::string& target, const std::string& container) {
  constexpr std::string_view kBefore = "/containers/";
  const size_t begin = target.find(kBefore) + kBefore.size();
  const size_t end = target.find('/', begin);
  return target.substr(0, begin) + container + (end == target.npos ? "" : target.substr(end));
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
  const auto tasks = cluster_.tasks_matching([&](const TaskRecord& one, const ServiceSpec*) {
    return one.container_id.starts_with(key) || key.ends_with(one.id);
  });
  const TaskRecord* task = find_container(tasks, key);
  if (task == nullptr || task->node == cluster_.self()) return false;
  forward_to(task->node, call);
  return true;
}

// A container of this host may have the name too. It takes precedence while it runs. Once it has
// stopped it is most likely the one that Compose left behind, and the name means the task. It can
// still be started, renamed and removed by that name.
bool DockerApi::route_by_compose_name(const Call& call) {
  constexpr size_t kIdLength = 64;
  const std::string name(call.segment(1));
  const bool local_only =
      call.path.size() == 2 ? call.method() == "DELETE" : call.segment(2) == "rename";
  if ((call.path.size() < 3 && !local_only) || name.size() == kIdLength) return false;
  const auto tasks = cluster_.tasks_matching([&](const TaskRecord& one, const ServiceSpec* spec) {
    return spec != nullptr && has_compose_name(*spec, one, name);
  });
  std::vector<ServiceEntry> services;
  for (const TaskRecord& one : tasks)
    if (services.empty() || services.back().doc.id != one.service_id)
      for (ServiceEntry& service : cluster_.services_matching(one.service_id))
        if (service.doc.id == one.service_id) services.push_back(std::move(service));
  const auto found = find_compose_container(services, tasks, name, cluster_.self());
  if (found && *found == nullptr) return false;
  const Answer<TaskRecord> task = found.map([](const TaskRecord* one) { return *one; });
  const auto route = [this, call, task, name, local_only](const Result<HttpResponse>& answer) {
    const Json own =
        answer && answer->status == 200 ? Json::parse(answer->body, nullptr, false) : Json();
    // Docker also answers for `db` with a container whose ID starts with those letters.
    const bool exists = text_of(member(own, "Name")) == "/" + name;
    if (local_only) {
      if (!answer) return reply(call.exchange, to_api_error(answer.error()));
      if (answer->status == 200 && !exists)
        return reply(call.exchange, {404, "No such container: " + name});
      return forward(call.exchange);
    }
    const Json* state = member(own, "State");
    const Json* running = state == nullptr ? nullptr : member(*state, "Running");
    if (exists && (call.segment(2) == "start" || (running != nullptr && *running == true))) {
      if (!show_containers(call)) forward(call.exchange);
    } else if (!task) {
      reply(call.exchange, task.error());
    } else if (task->node != cluster_.self()) {
      forward_to(task->node, call, task->container_id);
    } else {
      ForwardOptions options;
      options.target = with_container(call.exchange->request().target, task->container_id);
      options.wants_rewrite = [shows = call.segment(2) == "json"](const HttpResponseHead& head) {
        return shows && head.status == 200;
      };
      options.rewrite = [this](HttpResponseHead&, std::string& body) {
        body = with_network_ids(std::move(body), cluster_.networks());
      };
      forward(call.exchange, std::move(options));
    }
  };
  if (cluster_.engine_socket().empty())
    route(fail("no engine"));
  else
    engine_.ask("/containers/" + percent_encode(name) + "/json", route);
  return true;
}

/// By a tunnel, to that node's API: what it passes to its engine comes back as it is.
void DockerApi::forward_to(const NodeId& node, const Call& call, const std::string& container) {
  const auto nodes = cluster_.nodes();
  const NodeView there = view_of(nodes, node);
  ForwardOptions options;
  options.peer = "node " + (there.name.empty() ? node.docker_id() : there.name);
  options.reach = [this, node] { return cluster_.reach(node); };
  // The client agreed on a version with this host's engine: another may not know it.
  std::string target = call.exchange->request().target;
  if (!container.empty()) options.target = target = with_container(target, container);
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
