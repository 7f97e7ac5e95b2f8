#include "api/docker/docker_api.h"
#include "api/docker/docker_json.h"
#include "api/lookup.h"
#include "io/leader_bypass.h"

namespace kith {

std::string DockerApi::Call::query(std::string_view key) const {
  const std::string* value = exchange->request().query_value(key);
  return value == nullptr ? std::string() : *value;
}

template <auto Handler>
void DockerApi::with_node(const Call& call) {
  const auto all = cluster_.nodes();
  const auto found = find_node(all, call.segment(1), call.method() == "DELETE");
  if (!found) return reply(call.exchange, found.error());
  (this->*Handler)(call, **found);
}

template <auto Handler>
void DockerApi::with_service(const Call& call) {
  const auto all = cluster_.services_matching(call.segment(1));
  const auto found = find_service(all, call.segment(1));
  if (!found) return reply(call.exchange, found.error());
  (this->*Handler)(call, **found);
}

template <auto Handler>
void DockerApi::with_data(const Call& call) {
  const auto all = cluster_.data_matching(call.data_kind(), call.segment(1));
  const auto found = find_data(all, call.data_kind(), call.segment(1));
  if (!found) return reply(call.exchange, found.error());
  (this->*Handler)(call, **found);
}

template <auto... Handlers>
void DockerApi::or_engine(const Call& call) {
  if (!((this->*Handlers)(call) || ...)) forward(call.exchange);
}

struct DockerApi::Row {
  Route route;
  void (DockerApi::*handler)(const Call&);
};

std::span<const DockerApi::Row> DockerApi::table() {
  using enum Access;
  using Api = DockerApi;
  static constexpr Row kRows[] = {
      {{"GET", "/_ping", kAdmin}, &Api::ping},
      {{"GET", "/version", kAdmin}, &Api::version},
      {{"GET", "/info", kAdmin}, &Api::info},
      {{"GET", "/events", kAdmin}, &Api::events},
      {{"GET", "/distribution/{image...}", kAdmin}, &Api::distribution},

      {{"GET", "/swarm", kAdmin}, &Api::inspect_swarm},
      {{"*", "/swarm/{rest...}", kAdmin}, &Api::refuse_swarm},

      {{"GET", "/nodes", kAdmin}, &Api::list_nodes},
      {{"GET", "/nodes/{id}", kAdmin}, &Api::with_node<&Api::inspect_node>},
      {{"DELETE", "/nodes/{id}", kAdmin}, &Api::with_node<&Api::remove_node>},
      {{"POST", "/nodes/{id}/update", kAdmin}, &Api::with_node<&Api::update_node>},
      {{"*", "/nodes/{rest...}", kAdmin}, &Api::not_found},

      {{"GET", "/services", kAdmin}, &Api::list_services},
      {{"POST", "/services/create", kAdmin}, &Api::create_service},
      {{"GET", "/services/{id}", kAdmin}, &Api::with_service<&Api::inspect_service>},
      {{"DELETE", "/services/{id}", kAdmin}, &Api::with_service<&Api::remove_service>},
      {{"POST", "/services/{id}/update", kAdmin}, &Api::with_service<&Api::update_service>},
      {{"GET", "/services/{id}/logs", kAdmin}, &Api::with_service<&Api::service_logs>},
      {{"*", "/services/{rest...}", kAdmin}, &Api::not_found},

      {{"GET", "/tasks", kAdmin}, &Api::list_tasks},
      {{"GET", "/tasks/{id}", kAdmin}, &Api::task_or_logs},
      {{"GET", "/tasks/{id}/logs", kAdmin}, &Api::task_or_logs},
      {{"*", "/tasks/{rest...}", kAdmin}, &Api::not_found},

      {{"GET", "/secrets", kAdmin}, &Api::list_data},
      {{"POST", "/secrets/create", kAdmin}, &Api::create_data},
      {{"GET", "/secrets/{id}", kAdmin}, &Api::with_data<&Api::inspect_data>},
      {{"DELETE", "/secrets/{id}", kAdmin}, &Api::with_data<&Api::remove_data>},
      {{"POST", "/secrets/{id}/update", kAdmin}, &Api::with_data<&Api::update_data>},
      {{"*", "/secrets/{rest...}", kAdmin}, &Api::not_found},

      {{"GET", "/configs", kAdmin}, &Api::list_data},
      {{"POST", "/configs/create", kAdmin}, &Api::create_data},
      {{"GET", "/configs/{id}", kAdmin}, &Api::with_data<&Api::inspect_data>},
      {{"DELETE", "/configs/{id}", kAdmin}, &Api::with_data<&Api::remove_data>},
      {{"POST", "/configs/{id}/update", kAdmin}, &Api::with_data<&Api::update_data>},
      {{"*", "/configs/{rest...}", kAdmin}, &Api::not_found},

      {{"GET", "/networks", kAdmin}, &Api::list_networks},
      {{"POST", "/networks/create", kAdmin}, &Api::create_network},
      {{"POST", "/networks/prune", kAdmin}, &Api::prune_networks},
      {{"*", "/networks/{id}/{rest...}", kAdmin}, &Api::or_engine<&Api::route_networks>},

      {{"POST", "/containers/create", kAdmin}, &Api::or_engine<&Api::create_container>},
      {{"*", "/containers/{rest...}", kAdmin},
       &Api::or_engine<&Api::route_elsewhere, &Api::route_by_compose_name, &Api::show_containers>},
      {{"*", "/exec/{rest...}", kAdmin}, &Api::or_engine<&Api::route_elsewhere>},
      {{"*", "/{rest...}", kAdmin}, &Api::or_engine<>},
  };
  return kRows;
}

std::vector<Route> DockerApi::routes() {
  std::vector<Route> out;
  for (const Row& row : table()) out.push_back(row.route);
  return out;
}

void DockerApi::handle(const ExchangePtr& exchange, Access access) {
  auto path = docker_path_segments(exchange->request().path);
  if (!path) return reply(exchange, path.error());
  const Call call{exchange, std::move(*path)};
  if (const std::string name = call.query("kith-node"); !name.empty() && access == Access::kAdmin) {
    const auto nodes = cluster_.nodes();
    const auto node = find_node(nodes, name);
    if (!node) return reply(exchange, node.error());
    if (!(*node)->self) return forward_to((*node)->view.id, call);
  }
  for (const Row& row : table())
    if (row.route.access <= access && row.route.matches_method(call.method()) &&
        row.route.matches_path(call.path))
      return (this->*row.handler)(call);
  exchange->send_error(404, "page not found");
}

void DockerApi::not_found(const Call& call) {
  reply(call.exchange, {404, "page not found"});
}

void DockerApi::inspect_swarm(const Call& call) {
  reply(call.exchange, 200, swarm_json(cluster_.status()));
}

void DockerApi::refuse_swarm(const Call& call) {
  const std::string_view what = call.segment(1);
  if (what == "init" || what == "join") {
    reply(call.exchange, {503,
                          "This node is already part of a swarm, which kith manages. Hosts join "
                          "with the key in kith.yaml; use `kith leave` to remove this one"});
    return;
  }
  if (what == "leave") {
    reply(call.exchange,
          {501,
           "kith has no managers to leave: use `kith leave` on this host. To leave a swarm of its "
           "own Docker: docker -H unix:///var/run/docker.sock swarm leave --force, which deletes "
           "that swarm's tasks here with their anonymous volumes"});
    return;
  }
  reply(call.exchange, {501,
                        "kith has no swarm settings, tokens or unlock keys: each host is "
                        "configured in its kith.yaml"});
}

void DockerApi::forward(const ExchangePtr& exchange, ForwardOptions options) {
  if (cluster_.engine_socket().empty()) {
    reply(exchange, {503, "this node has no Docker engine"});
    return;
  }
  const auto& request = exchange->request();
  if (auto local =
          DockerNotes(cluster_.engine_socket()).local_target(request.method, request.target);
      local != request.target)
    options.target = std::move(local);
  proxy_.forward(exchange, std::move(options));
}

void DockerApi::collect(const Call& call, Body then) {
  call.exchange->collect(
      kMaxApiBody, [then = std::move(then)](Bytes body) { then(std::string(as_text(body))); });
}

}  // namespace kith
