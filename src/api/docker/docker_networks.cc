// DockerApi: overlay networks, and what the engine is told of them.

#include <optional>

#include "api/docker/docker_api.h"
#include "api/docker/docker_json.h"
#include "api/docker/versions.h"
#include "api/filters.h"
#include "api/lookup.h"
#include "api/network_json.h"
#include "base/json.h"
#include "overlay/vxlan/engine_networks.h"

namespace kith {
namespace {

/// The same path below the engine's own name for the network.
std::string engine_target(const std::string& target, std::string_view segment,
                          const std::string& name) {
  const size_t at = target.find("/networks/" + std::string(segment));
  if (at == std::string::npos) return target;
  const size_t from = at + std::string_view("/networks/").size();
  return target.substr(0, from) + percent_encode(name) + target.substr(from + segment.size());
}

/// The engine reads a path without a version as its own version.
ApiVersion requested_version(std::string_view path, const Cluster& cluster) {
  const ApiVersion named = ApiVersion::parse(path.substr(1, path.find('/', 1) - 1));
  if (named.known()) return named;
  for (const NodeEntry& node : cluster.nodes())
    if (node.self) return ApiVersion::parse(node.view.engine.api_version);
  return {};
}

/// What the engine says of a network of the host's own. Nothing if there is none: one that is left
/// of the cluster's is about to go, and one of a swarm is of no use to kith.
std::optional<Json> own_network(const Result<HttpResponse>& answer) {
  if (!answer || answer->status != 200) return std::nullopt;
  auto network = parse_json(answer->body);
  if (!network || !network->is_object() || text_of(member(*network, "Scope")) == "swarm")
    return std::nullopt;
  const Json* labels = member(*network, "Labels");
  if (labels != nullptr && member(*labels, kNetworkLabel.data()) != nullptr) return std::nullopt;
  return std::move(*network);
}

/// Why the engine's answer does not tell whether a network exists.
std::optional<ApiError> failed_lookup(const Result<HttpResponse>& answer) {
  if (!answer) return to_api_error(answer.error());
  if (answer->status >= 500) return ApiError{answer->status, message_in(answer->body)};
  return std::nullopt;
}

/// One after the other, the last first; those in use stay. `then` is told the names of those that
/// went.
void remove_unused(Cluster& cluster, std::vector<NetworkEntry> networks,
                   std::vector<std::string> removed,
                   std::function<void(const std::vector<std::string>&)> then) {
  if (networks.empty()) return then(removed);
  const NetworkDoc doc = networks.back().doc;
  networks.pop_back();
  cluster.remove_network(
      doc.id, [&cluster, name = doc.name, networks = std::move(networks),
               removed = std::move(removed), then = std::move(then)](const Status& status) mutable {
        if (status) removed.insert(removed.begin(), name);
        remove_unused(cluster, std::move(networks), std::move(removed), std::move(then));
      });
}

using Pruned = std::function<void(const Answer<std::vector<std::string>>& names)>;

/// The engine refuses to remove a network that is in use by now.
void remove_local(EngineMemory& engine, std::vector<LocalNetwork> networks,
                  std::vector<std::string> removed, const Pruned& then) {
  if (networks.empty()) return then(removed);
  const LocalNetwork last = networks.back();
  networks.pop_back();
  auto next = [&engine, last, then, rest = std::move(networks),
               names = std::move(removed)](const Result<HttpResponse>& answer) mutable {
    if (!answer) return then(tl::unexpected(to_api_error(answer.error())));
    if (answer->status == 204) names.push_back(last.name);
    remove_local(engine, std::move(rest), std::move(names), then);
  };
  engine.ask("/networks/" + percent_encode(last.id), std::move(next), {}, "DELETE");
}

/// The engine's prune spares only networks that match every `label!` filter, so it cannot spare
/// both the user's networks and kith's. This removes the others one by one.
void prune_local(EngineMemory& engine, const Filters& filters,
                 const std::vector<std::string>& removed, const Pruned& then) {
  engine.ask("/networks?filters=" + percent_encode(R"({"dangling":{"true":true}})"),
             [&engine, filters, removed, then](const Result<HttpResponse>& answer) {
               if (!answer) return then(tl::unexpected(to_api_error(answer.error())));
               if (answer->status != 200)
                 return then(refuse(answer->status, message_in(answer->body)));
               auto chosen = prunable_local_networks(answer->body, filters, read_now().wall);
               if (!chosen) return then(tl::unexpected(chosen.error()));
               remove_local(engine, std::move(*chosen), removed, then);
             });
}

}  // namespace

bool DockerApi::route_networks(const Call& call) {
  const std::string name(call.segment(1));
  if (cluster_.engine_socket().empty() || !abbreviates_network(cluster_.networks(), name))
    return route_overlay(call);
  engine_.ask("/networks/" + percent_encode(name),
              [this, call, name](const Result<HttpResponse>& answer) {
                if (const auto failure = failed_lookup(answer))
                  return reply(call.exchange, *failure);
                const auto own = own_network(answer);
                const bool local = own && text_of(member(*own, "Name")) == name;
                if (local && call.path.size() == 2 && call.get() && call.query("scope") == "swarm")
                  return swarm_network(call);
                if (local || !route_overlay(call)) forward(call.exchange, {});
              });
  return true;
}

bool DockerApi::route_overlay(const Call& call) {
  const std::string scope = call.query("scope");
  const bool swarm_scope = scope == "swarm";
  const auto all = cluster_.networks();
  const auto network = find_network(all, call.segment(1));
  if (!network) {
    if (network.error().status != 404) return reply(call.exchange, network.error()), true;
    if (call.path.size() == 2 && call.get() && swarm_scope) return swarm_network(call), true;
    // Under Swarm it always exists, so clients remove it before they create their own. kith creates
    // it for the first published port.
    if (call.path.size() == 2 && call.method() == "DELETE" && call.segment(1) == kIngressNetwork &&
        !find_network(all, kIngressId))
      return reply(call.exchange, 204, ""), true;
    return false;
  }
  if (call.get() && !scope.empty() && !swarm_scope)
    return reply(call.exchange, {404, "network " + std::string(call.segment(1)) + " not found"}),
           true;
  if (call.path.size() == 2 && call.get()) return inspect_network(call, **network), true;
  if (call.path.size() == 2 && call.method() == "DELETE")
    return remove_network(call, **network), true;
  if (call.path.size() == 3 && call.method() == "POST") {
    if (call.segment(2) == "connect" && !(*network)->doc.lan)
      return connect_network(call, **network), true;
    ForwardOptions options;
    options.target =
        engine_target(call.exchange->request().target, call.segment(1), name_in_engine(**network));
    forward(call.exchange, std::move(options));
    return true;
  }
  return false;
}

void DockerApi::list_networks(const Call& call) {
  const auto filters = Filters::parse(call.query("filters"));
  if (!filters) return reply(call.exchange, filters.error());
  auto some = filter_networks(cluster_.networks(), *filters);
  // The engine has none of that scope, and the newest refuse the old clients that ask for it.
  const bool swarm_scope = call.query("scope") == "swarm" ||
                           filters->values("scope") == std::vector<std::string>{"swarm"};
  if (cluster_.engine_socket().empty() || swarm_scope) {
    const auto merged = merged_networks("[]", some);
    return reply(call.exchange, 200, *merged);
  }
  ForwardOptions options;
  options.wants_rewrite = [](const HttpResponseHead& head) { return head.status == 200; };
  options.rewrite = [some = std::move(some)](HttpResponseHead&, std::string& body) {
    if (auto merged = merged_networks(body, some)) body = std::move(*merged);
  };
  forward(call.exchange, std::move(options));
}

void DockerApi::create_network(const Call& call) {
  collect(call, [this, exchange = call.exchange](std::string body) {
    const auto json = parse_json(body);
    if (!json) return reply(exchange, {400, json.error().message});
    const std::string name = text_of(member(*json, "Name"));
    const auto taken = ApiError{409, "network with name " + name + " already exists"};
    for (const NetworkEntry& network : cluster_.networks())
      if (shown_name(network.doc) == name) return reply(exchange, taken);
    if (!asks_for_overlay(body)) {
      ForwardOptions options;
      options.body = std::move(body);
      return forward(exchange, std::move(options));
    }
    auto network = parse_new_network(body);
    if (!network) return reply(exchange, network.error());
    if (network->name == kIngressNetwork)
      for (const NetworkEntry& other : cluster_.networks())
        if (other.doc.id == kIngressId)
          return reply(exchange,
                       {409, "ingress network (" + other.doc.id +
                                 ") is already present; remove it first: docker network rm " +
                                 shown_name(other.doc)});
    const auto create = [this, exchange, taken](const NewNetwork& asked) {
      cluster_.create_network(asked, [this, exchange, taken](const Result<std::string>& id) {
        if (id) return reply(exchange, 201, dump({{"Id", *id}, {"Warning", ""}}));
        if (id.error().code == ErrorCode::kConflict) return reply(exchange, taken);
        reply(exchange, {400, "rpc error: code = InvalidArgument desc = " + id.error().message});
      });
    };
    if (cluster_.engine_socket().empty()) return create(*network);
    // A network of that name of this host's own would be in its way.
    engine_.ask("/networks/" + percent_encode(name),
                [this, exchange, taken, create, name,
                 network = std::move(*network)](const Result<HttpResponse>& answer) {
                  const auto there = own_network(answer);
                  if (there && text_of(member(*there, "Name")) == name)
                    return reply(exchange, taken);
                  create(network);
                });
  });
}

/// Whoever has just removed the last container wants to see none.
void DockerApi::inspect_network(const Call& call, const NetworkEntry& network) {
  if (network.containers.empty()) return reply(call.exchange, 200, network_json(network, true));
  cluster_.look_at_networks([this, exchange = call.exchange, id = network.doc.id] {
    const auto all = cluster_.networks();
    const auto now = find_network(all, id);
    if (!now) return reply(exchange, now.error());
    reply(exchange, 200, network_json(**now, true));
  });
}

void DockerApi::remove_network(const Call& call, const NetworkEntry& network) {
  const auto removed = [this, exchange = call.exchange](const Status& status) {
    if (status) return reply(exchange, 204, "");
    if (status.error().code != ErrorCode::kInvalid)
      return reply(exchange, to_api_error(status.error()));
    reply(exchange, {400, "rpc error: code = FailedPrecondition desc = " + status.error().message});
  };
  // Also of containers that have ended, which the entry does not show.
  cluster_.look_at_networks(
      [this, id = network.doc.id, removed] { cluster_.remove_network(id, removed); });
}

/// The engine's networks behind overlay ones are no leftovers: stopped containers may be on them.
void DockerApi::prune_networks(const Call& call) {
  const std::string asked = call.query("filters");
  const auto filters = Filters::parse(asked);
  if (!filters) return reply(call.exchange, filters.error());
  Json for_engine = asked.empty() ? Json::object() : *parse_json(asked);
  // The engine takes the values of all filters as maps or as lists, but not a mix.
  for (auto item = for_engine.begin(); item != for_engine.end(); ++item) {
    *item = Json::object();
    for (const std::string& value : filters->values(item.key())) (*item)[value] = true;
  }
  for_engine["label!"][std::string(kNetworkLabel)] = true;
  ForwardOptions options;
  const std::string& target = call.exchange->request().target;
  options.target =
      target.substr(0, target.find('?')) + "?filters=" + percent_encode(dump(for_engine));
  const auto removed = [this, exchange = call.exchange, wanted = *filters,
                        options](const std::vector<std::string>& names) mutable {
    if (cluster_.engine_socket().empty()) return reply(exchange, 200, with_pruned("{}", names));
    if (wanted.has("label!"))
      return prune_local(engine_, wanted, names,
                         [this, exchange](const Answer<std::vector<std::string>>& all) {
                           if (!all) return reply(exchange, all.error());
                           reply(exchange, 200, with_pruned(R"({"NetworksDeleted":null})", *all));
                         });
    options.wants_rewrite = [](const HttpResponseHead& head) { return head.status == 200; };
    options.rewrite = [names](HttpResponseHead&, std::string& body) {
      body = with_pruned(std::move(body), names);
    };
    forward(exchange, std::move(options));
  };
  cluster_.look_at_networks([this, filters = *filters, removed] {
    remove_unused(cluster_, prunable_networks(cluster_.networks(), filters, read_now().wall), {},
                  removed);
  });
}

void DockerApi::attach_and_forward(const ExchangePtr& exchange, std::string body,
                                   std::vector<NetworkEntry> networks,
                                   std::vector<AttachWish> wishes, bool connect,
                                   ForwardOptions options) {
  cluster_.attach(
      std::move(wishes),
      [this, exchange, body = std::move(body), networks = std::move(networks), connect,
       options = std::move(options)](const Result<std::vector<Attachment>>& given) mutable {
        if (!given) return reply(exchange, {403, given.error().message});
        // A network gets its name in the engine when it comes up, which may have been just now.
        for (const NetworkEntry& now : cluster_.networks())
          for (NetworkEntry& network : networks) {
            if (network.doc.id != now.doc.id || network.suffixed == now.suffixed) continue;
            const std::string before = percent_encode(name_in_engine(network));
            network.suffixed = now.suffixed;
            if (connect)
              options.target = engine_target(*options.target, before, name_in_engine(network));
          }
        options.body = with_attachments(body, networks, *given, connect,
                                        requested_version(exchange->request().path, cluster_));
        forward(exchange, std::move(options));
      });
}

void DockerApi::connect_network(const Call& call, const NetworkEntry& network) {
  collect(call, [this, call, network](std::string body) {
    auto wishes = wished_networks(body, {}, &network);
    if (!wishes) return reply(call.exchange, wishes.error());
    ForwardOptions options;
    options.target =
        engine_target(call.exchange->request().target, call.segment(1), name_in_engine(network));
    attach_and_forward(call.exchange, std::move(body), cluster_.networks(), std::move(*wishes),
                       true, std::move(options));
  });
}

/// False: none of its networks is the cluster's, and its body was not read.
bool DockerApi::create_container(const Call& call) {
  if (cluster_.networks().empty()) return false;
  const auto create = [this, exchange = call.exchange](std::string body,
                                                       std::vector<NetworkEntry> networks) {
    body = with_lan_names(std::move(body), networks);
    auto wishes = wished_networks(body, networks);
    if (!wishes) return reply(exchange, wishes.error());
    ForwardOptions options;
    if (wishes->empty()) {
      options.body = std::move(body);
      return forward(exchange, std::move(options));
    }
    attach_and_forward(exchange, std::move(body), std::move(networks), std::move(*wishes), false,
                       std::move(options));
  };
  collect(call, [this, exchange = call.exchange, create](std::string body) {
    const auto keys = abbreviated_networks(body, cluster_.networks());
    if (keys.empty() || cluster_.engine_socket().empty())
      return create(std::move(body), cluster_.networks());
    engine_.ask(
        "/networks", [this, exchange, create, keys, body](const Result<HttpResponse>& answer) {
          if (!answer) return reply(exchange, to_api_error(answer.error()));
          if (answer->status != 200)
            return reply(exchange, {answer->status, message_in(answer->body)});
          auto networks = cluster_.networks();
          for (const Json& local : parse_json(answer->body).value_or(Json()))
            if (const std::string name = text_of(member(local, "Name")); keys.contains(name))
              std::erase_if(networks,
                            [&](const NetworkEntry& one) { return one.doc.id.starts_with(name); });
          create(body, std::move(networks));
        });
  });
  return true;
}

/// This host's containers, with the cluster's ids of their networks. False: the engine's answer is
/// right as it is.
bool DockerApi::show_containers(const Call& call) {
  const bool shows = call.segment(0) == "containers" && call.path.back() == "json" &&
                     (call.path.size() == 2 || call.path.size() == 3);
  if (!shows || call.method() != "GET") return false;
  auto networks = cluster_.networks();
  if (networks.empty()) return false;
  ForwardOptions options;
  if (const auto filters = with_network_names(call.query("filters"), networks)) {
    const std::string& target = call.exchange->request().target;
    const size_t query = target.find('?') + 1;
    // Of two, the engine reads the first.
    options.target = target.substr(0, query) + "filters=" + percent_encode(*filters) + "&" +
                     target.substr(query);
  }
  options.wants_rewrite = [](const HttpResponseHead& head) { return head.status == 200; };
  options.rewrite = [networks = std::move(networks)](HttpResponseHead&, std::string& body) {
    body = with_network_ids(std::move(body), networks);
  };
  forward(call.exchange, std::move(options));
  return true;
}

/// A spec with the ids of its overlay networks, once it is known that the others are there.
void DockerApi::settle_networks(const ExchangePtr& exchange, const std::string& spec_json,
                                std::function<void(std::string)> then) {
  settle_local(exchange, name_networks(spec_json, cluster_.networks()), std::move(then));
}

/// One of `named.local` after the other.
void DockerApi::settle_local(const ExchangePtr& exchange, NamedNetworks named,
                             std::function<void(std::string)> then) {
  if (named.local.empty()) return then(std::move(named.spec_json));
  const std::string name = named.local.back();
  named.local.pop_back();
  auto settle = [this, exchange, name, named = std::move(named),
                 then = std::move(then)](const Result<HttpResponse>& answer) mutable {
    const auto network = own_network(answer);
    const std::string local = network ? text_of(member(*network, "Name")) : "";
    const auto overlays = cluster_.networks();
    const auto overlay = find_network(overlays, name);
    // Only Docker knows whether a local network has that name.
    if (overlay && !cluster_.engine_socket().empty())
      if (const auto failure = failed_lookup(answer)) return reply(exchange, *failure);
    if (overlay && local != name)
      named.spec_json = with_target(named.spec_json, name, (*overlay)->doc.id);
    else if (network)
      named.spec_json = with_target(named.spec_json, name, local);
    else if (answer && answer->status < 500)
      return reply(exchange, {500, "network " + name + " not found"});
    settle_local(exchange, std::move(named), std::move(then));
  };
  if (cluster_.engine_socket().empty())
    settle(fail("no engine"));
  else
    engine_.ask("/networks/" + percent_encode(name), std::move(settle));
}

// What `docker service create --network NAME` asks. A local network's id differs from host to
// host, so its name stands in for it: that is what the spec then holds.
void DockerApi::swarm_network(const Call& call) {
  const std::string name(call.segment(1));
  if (cluster_.engine_socket().empty())
    return reply(call.exchange, {404, "network " + name + " not found"});
  engine_.ask("/networks/" + percent_encode(name),
              [this, exchange = call.exchange, name](const Result<HttpResponse>& answer) {
                if (!answer) return reply(exchange, to_api_error(answer.error()));
                auto network = own_network(answer);
                if (!network) return reply(exchange, {404, "network " + name + " not found"});
                (*network)["Id"] = text_of(member(*network, "Name"));
                (*network)["Scope"] = "swarm";
                reply(exchange, 200, dump(*network));
              });
}

}  // namespace kith
