#include "node/networks/traffic_planner.h"

#include <algorithm>
#include <utility>

#include "base/listed.h"
#include "overlay/plan/isolation.h"
#include "overlay/plan/relay_ports.h"
#include "overlay/plan/traffic.h"

namespace kith {
namespace {

/// After a start; then what is up has to do without the others.
constexpr Duration kNetworksComeUp = std::chrono::seconds(30);

/// Empty if the address is on none, as with macvlan.
std::string docker_bridge_of(const HostRoutes& routes, Ipv4 address) {
  constexpr size_t kNameSize = 15;  // `br-` and 12 digits of the network's id
  for (const HostRoute& route : routes.routes)
    if (route.prefix.contains(address) &&
        (route.device == "docker0" ||
         (route.device.starts_with("br-") && route.device.size() == kNameSize)))
      return route.device;
  return {};
}

bool is_port_in_use(const PortSpec& port, const PortInUse& used) {
  const auto key = port_key(port);
  if (!key || port.host_mode || static_cast<uint8_t>(key->protocol) != used.protocol ||
      used.port < port.published || used.port > port.last())
    return false;
  return port.addresses.empty() ||
         std::ranges::count(port.addresses, used.published_at, port_key_address) != 0;
}

std::string port_in_use_text(const std::string& service, const std::string& protocol, uint16_t port,
                             const std::set<std::string>& hosts) {
  const std::string number = std::to_string(port);
  return "service " + service + ": port " + number + "/" + protocol + " is in use on " +
         listed(std::vector<std::string>(hosts.begin(), hosts.end())) +
         " by another program, which keeps its traffic. Publish another port, bind the port to a "
         "floating address, or stop the program; `sudo ss -lnp --" +
         protocol + " sport = " + number + "` there shows it";
}

/// Whether its default route is on a network whose replies may bypass this host's translation.
bool replies_elsewhere(const HostContainer& container, const HostRoutes& routes,
                       const Networks& networks) {
  if (!container.local || !docker_bridge_of(routes, container.local->address).empty()) return false;
  return container.local->dual_stack ||
         std::ranges::none_of(container.attachments, [&](const Attachment& one) {
           const auto network = network_by_id(networks, one.network);
           return network && !network->internal && network->name < container.local->network;
         });
}

void report_default_routes(const Context& ctx, const HostNetworks& host, StatusReport& report) {
  const auto tasks = ctx.catalog.tasks().find(ctx.self());
  if (tasks == ctx.catalog.tasks().end()) return;
  std::map<std::string, std::string> networks;  // by service
  for (const HostContainer& container : host.containers)
    if (const auto task = tasks->second.find(container.task_id);
        task != tasks->second.end() &&
        replies_elsewhere(container, host.routes, ctx.catalog.networks()))
      networks[task->second.record->slot.service] = container.local->network;
  for (const auto& [name, service] : ctx.catalog.services())
    if (networks.contains(name) && shows_public_clients(service->spec))
      report.warn_here(
          "default_route_elsewhere", name,
          "service " + name + ": its default route is on network " + networks.at(name) +
              ", so its published ports may not answer clients with public addresses. " +
              kHideClientsFix);
}

}  // namespace

TrafficPlanner::TrafficPlanner(Context& ctx, const HostNetworks& host, const HostOverlay& told)
    : ctx_(ctx),
      host_(host),
      overlay_told_(told),
      reserved_at_start_(reserved_ports(ctx.catalog.services())) {}

/// What is not known to be here yet leads nowhere; what was told before goes on meanwhile.
void TrafficPlanner::look_at_traffic(const OverlayView& view, const std::set<Ipv4>& confining,
                                     Now now) {
  // After a start, what an earlier agent wrote stays until all of it can be worked out anew.
  const auto is_settled = [&](const HostNetwork& network) {
    return host_.up.contains(network.id) || host_.faults.contains(network.id);
  };
  if (!traffic_told_ && !std::ranges::all_of(overlay_told_.networks, is_settled)) {
    if (traffic_due_ == kNever) traffic_due_ = now.mono + kNetworksComeUp;
    grown_at_ = traffic_due_;
    if (now.mono < traffic_due_) return;
  }
  std::vector<BridgedNetwork> here;
  for (const HostNetwork& network : overlay_told_.networks)
    if (host_.up.contains(network.id))
      here.push_back({network.id,
                      {network.bridge, network.subnet, network.internal, true,
                       bridge_address(network.slice)}});
  const Instant grown = now.mono - kYoung;
  grown_at_ = kNever;
  if (!here.empty())
    for (const auto& [node, records] : view.records)
      for (const Attached& attached : records->attached)
        if (attached.healthy && !attached.checked && attached.since > grown)
          grown_at_ = std::min(grown_at_, attached.since + kYoung);
  LocalEndpoints local;
  for (const HostContainer& container : host_.containers)
    if (container.local && !docker_bridge_of(host_.routes, container.local->address).empty())
      local.emplace(container.task_id, *container.local);
  // A range that was published before kith reserved its other ports stays open. Their listeners
  // keep them, like any program's.
  Ruleset rules = ruleset_of(
      traffic_of(view, here, {ctx_.setup.address.port, ctx_.setup.overlay.port}, grown, local));
  for (const auto& [task, endpoint] : local)
    if (rules.unmasked.contains(endpoint.address))
      rules.on_docker_bridges[endpoint.address] = docker_bridge_of(host_.routes, endpoint.address);
  if (rules.isolation) {
    rules.isolation->confined.insert(confining.begin(), confining.end());
    rules.isolation->containers = ingress_containers(host_.containers);
  }
  rules.reserved = reserved_ports(view.services);
  std::erase_if(reserved_at_start_,
                [&](const PortKey& key) { return !rules.reserved.contains(key); });
  rules.reserved_at_start = reserved_at_start_;
  // Ahead of the network, so that its first container finds the resolver.
  for (const HostNetwork& network : overlay_told_.networks)
    if (const auto doc = network_by_id(view.networks, network.id); doc && network.fault.empty())
      rules.resolvers.insert(resolver_address(*doc));
  if (traffic_told_ == rules) return;
  traffic_told_ = rules;
  ctx_.out.traffic = std::move(rules);
}

void TrafficPlanner::look_at_paths(const OverlayView& view, Now now) {
  PathPlan paths{path_peers(view, overlay_told_, host_.up), path_sites(overlay_told_, host_.up),
                 doubtful_containers(view, host_.up)};
  paths.stand_ins = ping_stand_ins(view, paths.containers);
  const auto on_a_bridge = [&](Ipv4 address) {
    return std::ranges::any_of(overlay_told_.networks, [&](const HostNetwork& network) {
      return network.subnet.contains(address) && host_.up.contains(network.id);
    });
  };
  for (const auto& [address, loss] : lost_.update(view, now.mono))
    if (on_a_bridge(address)) ctx_.out.lost[address] = loss;
  losses_due_ = lost_.next_deadline();
  for (const Ipv4 address : lost_.to_ping())
    if (on_a_bridge(address)) paths.containers.insert(address);
  if (paths == paths_told_) return;
  paths_told_ = paths;
  ctx_.out.paths = std::move(paths);
}

void TrafficPlanner::describe(NodeInfo& info) const {
  info.ingress_rules = host_.rules ? IngressRules::kWritten : IngressRules::kPending;
  if (!host_.rules) return;
  for (const PortKey& key : host_.rules->occupied)
    if (info.ports_in_use.size() < kMaxPortsInUse)
      info.ports_in_use.push_back({static_cast<uint8_t>(key.protocol), key.port, key.address});
}

TrafficPlanner::PortHolders TrafficPlanner::port_holders() const {
  PortHolders hosts;
  for (const auto& [node, entry] : ctx_.catalog.roster())
    if (const NodeInfo* info = alive_info(node))
      for (const PortInUse& used : info->ports_in_use)
        for (const auto& [name, service] : ctx_.catalog.services())
          for (const PortSpec& port : service->spec.ports)
            if (is_port_in_use(port, used))
              hosts[{name, port.protocol, used.port}].insert(info->name);
  return hosts;
}

const NodeInfo* TrafficPlanner::alive_info(const NodeId& node) const {
  const Member* member = ctx_.members.find(node);
  return member != nullptr && member->state == MemberState::kAlive ? ctx_.catalog.info(node)
                                                                   : nullptr;
}

void TrafficPlanner::describe_failover(FailoverInput& input) const {
  for (const auto& [key, names] : port_holders()) {
    const auto& [service, protocol, port] = key;
    if (!ctx_.catalog.services().at(service)->spec.floating.empty()) continue;
    FailoverInput::Entrance& entrance = input.entrances.emplace_back();
    entrance.lost = {
        ReasonCode::kPortInUse, {service, 1, {}}, {}, {std::to_string(port) + "/" + protocol}};
    for (const NodeView& node : input.view.nodes)
      if (node.engine.present && !names.contains(node.name)) entrance.hosts.insert(node.id);
  }
}

void TrafficPlanner::report(StatusReport& report) const {
  report_default_routes(ctx_, host_, report);
  size_t engines = 0;
  for (const auto& [node, entry] : ctx_.catalog.roster())
    if (const NodeInfo* info = alive_info(node); info != nullptr && info->engine.present) ++engines;
  std::set<std::string> shut_out;
  for (const auto& [key, names] : port_holders()) {
    const auto& [service, protocol, port] = key;
    report.warn("port_taken", service, port_in_use_text(service, protocol, port, names));
    report.ports_in_use[service].push_back(report.warnings.back());
    if (names.size() == engines && ctx_.catalog.services().at(service)->spec.floating.empty())
      shut_out.insert(service);
  }
  report.shut_out.assign(shut_out.begin(), shut_out.end());
}

bool TrafficPlanner::expire(Now now) {
  if (now.mono < next_deadline()) return false;
  grown_at_ = losses_due_ = kNever;
  return true;
}

}  // namespace kith
