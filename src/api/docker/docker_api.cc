#include "api/docker/docker_api.h"

#include <algorithm>
#include <array>

#include "api/docker/docker_json.h"
#include "api/filters.h"
#include "base/json.h"
#include "base/time_text.h"
#include "engine/api_version.h"

namespace kith {
namespace {

const NodeEntry* own_node(const std::vector<NodeEntry>& nodes) {
  const auto found =
      std::find_if(nodes.begin(), nodes.end(), [](const NodeEntry& node) { return node.self; });
  return found == nodes.end() ? nullptr : &*found;
}

/// The API version to announce before the engine has answered a ping.
ApiVersion assumed_version(const std::vector<NodeEntry>& nodes) {
  ApiVersion newest;
  for (const NodeEntry& node : nodes) {
    const ApiVersion version = ApiVersion::parse(node.view.engine.api_version);
    if (node.self && version.known()) return version;
    newest = std::max(newest, version);
  }
  return newest.known() ? newest : kPreferredApi;
}

/// Whether the filters exclude every event that the local engine could send.
bool cluster_events_only(const Filters& filters) {
  const auto of_cluster = [](const std::string& type) {
    return type == "node" || type == "service" || type == "secret" || type == "config";
  };
  return !filters.exact("scope", "local") ||
         (filters.has("type") && std::ranges::all_of(filters.values("type"), of_cluster));
}

// Docker's own events are the engine's to filter; of kith's, these have Docker's shape.
std::string docker_event(const ClusterEvent& event, const Filters& filters) {
  constexpr std::array<std::string_view, 5> kShown = {"node", "service", "network", "secret",
                                                      "config"};
  constexpr std::array<std::string_view, 4> kOthers = {"container", "image", "volume", "plugin"};
  if (std::ranges::find(kShown, event.type) == kShown.end()) return {};
  const auto asks_for = [&](std::string_view type) {
    return type != event.type && filters.has(type);
  };
  if (std::ranges::any_of(kShown, asks_for) || std::ranges::any_of(kOthers, asks_for) ||
      !filters.exact("type", event.type) || !filters.exact("scope", "swarm") ||
      !filters.labels("label", event.attributes))
    return {};
  if (filters.has(event.type) && !filters.exact(event.type, event.id) &&
      !filters.exact(event.type, event.name))
    return {};
  // Docker knows three things that happen to a node.
  ClusterEvent shown = event;
  if (event.type == "node" && event.action != "create" && event.action != "update" &&
      event.action != "remove") {
    shown.action = event.action == "join" ? "create" : "update";
    shown.attributes["kith.action"] = event.action;
  }
  return filters.exact("event", shown.action) ? event_json(shown) : std::string();
}

}  // namespace

DockerApi::DockerApi(Loop& loop, Cluster& cluster)
    : loop_(loop),
      cluster_(cluster),
      engine_(loop, cluster),
      events_(loop, cluster),
      logs_(loop, cluster),
      proxy_(loop, cluster.engine_socket()),
      images_(loop, cluster),
      deploys_(loop, cluster) {}

std::string DockerApi::announced_version(std::string_view of_engine) const {
  if (cluster_.engine_socket().empty()) return kNewestApi.text();
  const ApiVersion version = ApiVersion::parse(of_engine);
  return std::min(version.known() ? version : assumed_version(cluster_.nodes()), kNewestApi).text();
}

// As the engine's own answers begin; known from its last /_ping.
HttpHeaders DockerApi::headers() const {
  HttpHeaders out;
  const HttpResponse* ping = engine_.remembered("_ping");
  out.add("Api-Version",
          announced_version(ping == nullptr ? "" : ping->headers.get("Api-Version")));
  if (ping != nullptr) {
    for (const char* name : {"Docker-Experimental", "Ostype", "Server"})
      if (const std::string* value = ping->headers.find(name)) out.add(name, *value);
    return out;
  }
  out.set("Docker-Experimental", "false");
  out.set("Ostype", "linux");
  out.set("Server", "kith/" KITH_VERSION " (linux)");
  return out;
}

void DockerApi::reply(const ExchangePtr& exchange, int status, std::string json) const {
  if (!json.empty() && json.back() != '\n') json += '\n';
  exchange->send(status, headers(), std::move(json));
}

void DockerApi::reply(const ExchangePtr& exchange, const ApiError& error) const {
  reply(exchange, error.status, message_json(error.message));
}

void DockerApi::ping(const Call& call) {
  engine_.recall("_ping", [this, exchange = call.exchange](const HttpResponse& known, bool) {
    HttpHeaders out = headers();
    if (const std::string* builder = known.headers.find("Builder-Version"))
      out.set("Builder-Version", *builder);
    out.set("Cache-Control", "no-cache, no-store, must-revalidate");
    out.set("Pragma", "no-cache");
    out.set("Swarm", "active/manager");
    out.set("Content-Type", "text/plain; charset=utf-8");
    exchange->send(200, std::move(out), exchange->request().method == "HEAD" ? "" : "OK");
  });
}

void DockerApi::version(const Call& call) {
  engine_.recall("version", [this, exchange = call.exchange](const HttpResponse& known, bool) {
    const auto nodes = cluster_.nodes();
    const NodeEntry* self = own_node(nodes);
    const Json engine = parse_json(known.body).value_or(Json());
    reply(exchange, 200,
          version_json(known.body, self == nullptr ? NodeEntry{} : *self,
                       announced_version(text_of(member(engine, "ApiVersion")))));
  });
}

void DockerApi::info(const Call& call) {
  engine_.recall("info", [this, exchange = call.exchange](const HttpResponse& known, bool fresh) {
    reply(exchange, 200, info_json(known.body, fresh, cluster_.status(), cluster_.nodes()));
  });
}

void DockerApi::events(const Call& call) {
  const auto filters = Filters::parse(call.query("filters"));
  if (!filters) return reply(call.exchange, filters.error());
  EventOptions options;
  const WallTime now = read_now().wall;
  options.since = parse_time(call.query("since"), now);
  options.until = parse_time(call.query("until"), now);
  options.headers = headers();
  options.headers.set("Content-Type", "application/json");
  options.format = [filters = *filters](const ClusterEvent& event) {
    return docker_event(event, filters);
  };
  if (!cluster_.engine_socket().empty() && !cluster_events_only(*filters))
    options.engine_target = call.exchange->request().target;
  events_.open(call.exchange, std::move(options));
}

}  // namespace kith
