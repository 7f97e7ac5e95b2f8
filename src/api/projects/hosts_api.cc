#include "api/projects/hosts_api.h"

#include <algorithm>
#include <array>
#include <ctime>
#include <set>

#include "api/exchange.h"
#include "api/filters.h"
#include "api/lookup.h"
#include "base/json.h"
#include "base/time_text.h"
#include "io/http.h"
#include "probes/cluster_view.h"
#include "projects/hosts/unit_answer.h"
#include "projects/hosts/unit_history.h"

namespace kith {
namespace {

/// In this host's time zone, with the date unless it is today's.
std::string local_clock_text(WallTime at) {
  const auto format = [](WallTime time, const char* pattern) {
    const std::time_t seconds = time.ms / 1000;
    std::tm parts{};
    localtime_r(&seconds, &parts);
    std::array<char, 64> buffer{};
    return std::string(buffer.data(), std::strftime(buffer.data(), buffer.size(), pattern, &parts));
  };
  const std::string day = format(at, "%F");
  return format(at, "%R %Z") + (day == format(read_now().wall, "%F") ? "" : " on " + day);
}

/// `2027-01-31 06:18 UTC`, which a client can find in a sentence and show in its own time zone.
std::string utc_clock_text(WallTime at) {
  return rfc3339(at).substr(0, 16).replace(10, 1, " ") + " UTC";
}

bool is_proxy_label(const std::string& key) {
  constexpr std::array kOfRouters = {".rule", ".tls", ".tls.certresolver", ".entrypoints"};
  if (key.starts_with("traefik.http.routers."))
    return std::ranges::any_of(kOfRouters, [&](const char* end) { return key.ends_with(end); });
  return key == "caddy" || (key.starts_with("caddy_") && key.find('.') == std::string::npos);
}

/// Docker also lists the names that linked containers have for it, as `/web/db`.
std::string own_name_of(const Json& listed) {
  for (const Json& one : field(listed, {"Names"}))
    if (const std::string name = text_of(&one); name.rfind('/') == 0) return name.substr(1);
  return {};
}

ProtectedContainer listed_container(const Json& listed) {
  const Json& labels = field(listed, {"Labels"});
  ProtectedContainer out{.name = own_name_of(listed),
                         .id = text_of(member(listed, "Id")),
                         .service = text_of(member(labels, "com.docker.compose.service")),
                         .image = text_of(member(listed, "Image")),
                         .state = text_of(member(listed, "State")),
                         .status = text_of(member(listed, "Status"))};
  for (const std::string health : {"healthy", "unhealthy", "health: starting"})
    if (out.status.ends_with("(" + health + ")")) out.health = health.substr(health.find(' ') + 1);
  // Docker lists a port once for IPv4 and once for IPv6.
  std::set<std::tuple<int64_t, std::string, std::string, int64_t>> ports;
  for (const Json& port : field(listed, {"Ports"}))
    if (const std::string address = text_of(member(port, "IP")); count_at(port, "PublicPort") != 0)
      ports.emplace(count_at(port, "PublicPort"), text_of(member(port, "Type")),
                    address == "0.0.0.0" || address == "::" ? "" : address,
                    count_at(port, "PrivatePort"));
  for (const auto& [published, protocol, address, target] : ports)
    out.ports.push_back(
        {protocol, address, static_cast<uint16_t>(published), static_cast<uint16_t>(target)});
  if (labels.is_object())
    for (const auto& label : labels.items())
      if (is_proxy_label(label.key())) out.proxy_labels[label.key()] = text_of(&label.value());
  return out;
}

void send_protected_hosts(const ExchangePtr& exchange, const std::vector<ProtectedHost>& hosts) {
  JsonList out;
  for (const ProtectedHost& host : hosts) out.add(to_json(host));
  exchange->send_json(200, out.finish());
}

}  // namespace

Json unit_json(const Project& host, const ClusterView& view) {
  Json names = Json::array();
  for (const auto& [name, project] : host.unit->projects) names.push_back(name);
  return {{"name", host.name},
          {"projects", std::move(names)},
          {"home", host.setting.value_or(Protection{}).home},
          {"primary", view.name_of(host.set->owner())},
          {"serving", host.set->phase == CopySet::Phase::kServing},
          {"address", host.setting.value_or(Protection{}).address},
          {"seen_from", view.name_of(view.self)}};
}

Json hosts_json(Cluster& cluster) {
  const ClusterView view = cluster_view(cluster);
  Json out = Json::array();
  for (const auto& [name, project] : all_projects(view))
    if (project.unit != nullptr) out.push_back(unit_json(project, view));
  return out;
}

std::vector<ProtectedHost> describe_protected_hosts(Cluster& cluster) {
  return describe_protected_hosts(cluster_view(cluster), cluster.actions(kUnitActions),
                                  local_clock_text);
}

void add_listed_containers(ProtectedHost& host, const std::string& node, const Json& listed) {
  if (!listed.is_array()) return;
  for (const Json& one : listed) {
    ProtectedContainer found = listed_container(one);
    const std::string compose =
        text_of(member(field(one, {"Labels"}), "com.docker.compose.project"));
    for (ProtectedProject& project : host.projects) {
      if (project.host != node) continue;
      const auto known =
          std::ranges::find(project.containers, found.name, &ProtectedContainer::name);
      if (known != project.containers.end()) {
        found.failure = known->failure;
        *known = found;
      } else if (!project.behind.empty() &&
                 project.name == (compose.empty() ? found.name : compose)) {
        project.containers.push_back(found);
      }
    }
  }
  for (ProtectedProject& project : host.projects)
    if (project.host == node && !project.behind.empty()) judge_listed_project(project);
}

void HostsApi::projects(const ExchangePtr& exchange) {
  const auto answer = [this, exchange] {
    std::vector<ProtectedHost> hosts = describe_protected_hosts(
        cluster_view(cluster_), cluster_.actions(kUnitActions),
        query_of(exchange, "utc") == "1" ? utc_clock_text : local_clock_text);
    const std::string* asked = exchange->request().query_value("containers");
    if (asked == nullptr || !docker_bool(*asked)) return send_protected_hosts(exchange, hosts);
    send_with_containers(exchange, std::move(hosts));
  };
  refresh_evidence(cluster_, guard_(answer));
}

void HostsApi::send_with_containers(const ExchangePtr& exchange, std::vector<ProtectedHost> hosts) {
  constexpr size_t kMaxListedValues = 1'000'000;
  std::set<std::string> names;
  for (const ProtectedHost& host : hosts)
    for (const ProtectedProject& project : host.projects) names.insert(project.host);
  std::vector<NodeEntry> nodes = docker_hosts(cluster_);
  std::erase_if(nodes, [&](const NodeEntry& node) { return !names.contains(node.view.name); });
  if (nodes.empty()) return send_protected_hosts(exchange, hosts);
  const auto all = gatherings_.insert(gatherings_.end(), Gathering{std::move(hosts), nodes.size()});
  HttpLimits limits;
  limits.timeout = kDockerAnswers;
  for (const NodeEntry& node : nodes) {
    const auto take = [this, all, exchange,
                       name = node.view.name](const Result<HttpResponse>& answer) {
      const auto listed = parse_json(body_or_error(answer).value_or(""), kMaxListedValues);
      if (listed)
        for (ProtectedHost& host : all->hosts) add_listed_containers(host, name, *listed);
      if (--all->awaited != 0) return;
      send_protected_hosts(exchange, all->hosts);
      gatherings_.erase(all);
    };
    all->calls.push_back(client_of_host(loop_, cluster_, node.view.id)
                             .request(json_request("GET", "/containers/json?all=1"), limits, take));
  }
}

void HostsApi::logs(const ExchangePtr& exchange) {
  const std::string* container = exchange->request().query_value("container");
  const std::string* name = exchange->request().query_value("node");
  if (container == nullptr || name == nullptr || !is_site_name(*container))
    return exchange->send_error(400, "logs: name a container and its node");
  const auto nodes = cluster_.nodes();
  const auto node = find_node(nodes, *name);
  if (!node) return refuse_with(exchange, node.error());
  // Docker skips the two parameters that it does not know.
  const std::string& target = exchange->request().target;
  ForwardOptions options;
  options.target = "/containers/" + *container + "/logs" + target.substr(target.find('?'));
  if (!(*node)->self) {
    options.peer = "node " + (*node)->view.name;
    options.reach = [this, id = (*node)->view.id] { return cluster_.reach(id); };
  }
  proxy_.forward(exchange, std::move(options));
}

}  // namespace kith
