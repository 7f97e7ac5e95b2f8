#include "overlay/vxlan/engine_networks.h"

#include <algorithm>
#include <charconv>

#include "base/json.h"
#include "overlay/plan/engine_name.h"

namespace kith {
namespace {

constexpr const char* kBridgeOption = "com.docker.network.bridge.name";
constexpr std::string_view kTask = "io.kith.task";

/// Called in the order of the networks' names.
void read_local_endpoint(const std::string& name, const Json& endpoint, HostContainer& out) {
  const auto address = Ipv4::parse(text(at(endpoint, "IPAddress")));
  const bool dual_stack = !text(at(endpoint, "IPv6Gateway")).empty();
  if (!address || text(at(endpoint, "Gateway")).empty()) return;
  if (!out.local || (dual_stack && !out.local->dual_stack))
    out.local = LocalEndpoint{name, *address, dual_stack};
}

void read_attachments(const Json& networks, const std::vector<EngineNetwork>& ours,
                      HostContainer& out) {
  if (!networks.is_object()) return;
  for (const auto& [name, endpoint] : networks.items()) {
    const std::string engine_id = text(at(endpoint, "NetworkID"));
    // Of one that never ran, the engine may not know the id yet.
    const auto network = std::ranges::find_if(ours, [&](const EngineNetwork& one) {
      return engine_id.empty() ? one.name == name : one.engine_id == engine_id;
    });
    if (network == ours.end()) read_local_endpoint(name, endpoint, out);
    if (network == ours.end() || out.attachments.size() >= kMaxAttachments) continue;
    auto address = Ipv4::parse(text(at(endpoint, "IPAddress")));
    if (!address) address = Ipv4::parse(text(at(at(endpoint, "IPAMConfig"), "IPv4Address")));
    if (!address) continue;
    Attachment attachment{network->id, *address, Mac::of(*address), {}};
    if (const auto mac = Mac::parse(text(at(endpoint, "MacAddress")))) attachment.mac = *mac;
    for (const Json& alias : at(endpoint, "Aliases"))
      if (alias.is_string()) attachment.aliases.push_back(alias.get<std::string>());
    out.attachments.push_back(std::move(attachment));
    out.slices[network->id] = network->slice;
    out.endpoints += text(at(endpoint, "EndpointID"));
  }
}

}  // namespace

bool is_obsolete(const EngineNetwork& network, const HostOverlay& wanted) {
  return !wanted.unreadable.contains(overlay_name(network.name)) &&
         std::ranges::find(wanted.networks, network.id, &HostNetwork::id) == wanted.networks.end();
}

std::string create_body(const HostNetwork& network, bool suffixed) {
  // Those that containers must not get, so that the engine never picks one of them either.
  const Ipv4 last = network.slice.at(network.slice.size() - 1);
  Json config = {
      {"Subnet", network.subnet.text()},
      {"IPRange", network.engine_range().text()},
      {"Gateway", network.gateway().text()},
      {"AuxiliaryAddresses", {{"first", network.slice.base.text()}, {"last", last.text()}}}};
  if (network.small()) config.erase("AuxiliaryAddresses");
  return Json{
      {"Name", engine_network_name(network.name, suffixed)},
      {"CheckDuplicate", true},
      {"Driver", "bridge"},
      {"Internal", network.internal},
      {"IPAM", {{"Driver", "default"}, {"Config", {config}}}},
      {"Options", {{kBridgeOption, network.bridge}, {kMtuOption, std::to_string(network.mtu)}}},
      {"Labels", {{kNetworkLabel, network.id}}}}
      .dump();
}

std::set<std::string> suffixed_names(const std::string& body) {
  std::set<std::string> out;
  const Json all = parse_sorted(body);
  for (const Json& one : all)
    if (const std::string name = text(at(one, "Name"));
        name.ends_with(kEngineNameSuffix) ||
        at(one, "Labels").contains("com.docker.compose.network"))
      out.insert(overlay_name(name));
  return out;
}

bool has_swarm_networks(const std::string& body) {
  const Json all = parse_sorted(body);
  return std::any_of(all.begin(), all.end(),
                     [](const Json& one) { return text(at(one, "Scope")) == "swarm"; });
}

Result<std::vector<EngineNetwork>> engine_networks(const std::string& body) {
  const Json all = parse_sorted(body);
  if (!all.is_array()) return fail("network list: no JSON");
  std::vector<EngineNetwork> out;
  for (const Json& one : all) {
    EngineNetwork network;
    network.id = text(at(at(one, "Labels"), kNetworkLabel));
    if (network.id.empty()) continue;
    network.engine_id = text(at(one, "Id"));
    network.name = text(at(one, "Name"));
    for (const Json& config : at(at(one, "IPAM"), "Config"))
      if (const auto range = Ipv4Prefix::parse(text(at(config, "IPRange")))) network.slice = *range;
    const std::string mtu = text(at(at(one, "Options"), kMtuOption));
    std::from_chars(mtu.data(), mtu.data() + mtu.size(), network.mtu);
    out.push_back(std::move(network));
  }
  return out;
}

Result<std::vector<HostContainer>> host_containers(const std::string& body,
                                                   const std::vector<EngineNetwork>& networks) {
  const Json all = parse_sorted(body);
  if (!all.is_array()) return fail("container list: no JSON");
  std::vector<HostContainer> out;
  for (const Json& one : all) {
    HostContainer container;
    read_attachments(at(at(one, "NetworkSettings"), "Networks"), networks, container);
    if (container.attachments.empty()) continue;
    container.id = text(at(one, "Id"));
    for (const Json& name : at(one, "Names"))
      if (container.name.empty()) container.name = text(name);
    if (container.name.starts_with('/')) container.name.erase(0, 1);
    container.task_id = text(at(at(one, "Labels"), kTask));
    const std::string state = text(at(one, "State"));
    container.running = state == "running" || state == "paused" || state == "restarting";
    out.push_back(std::move(container));
  }
  std::ranges::sort(out, {}, &HostContainer::id);
  return out;
}

void add_names(const std::string& body, const std::vector<EngineNetwork>& networks,
               HostContainer& container) {
  const Json told = parse_sorted(body);
  container.sandbox = text(at(at(told, "NetworkSettings"), "SandboxKey"));
  if (!container.task_id.empty()) return;  // its names are in its service
  container.hostname = text(at(at(told, "Config"), "Hostname"));
  for (const Json& server : at(at(told, "HostConfig"), "Dns"))
    container.dns.push_back(text(server));
  HostContainer named;
  read_attachments(at(at(told, "NetworkSettings"), "Networks"), networks, named);
  for (Attachment& attachment : container.attachments)
    for (const Attachment& one : named.attachments)
      if (one.network == attachment.network) attachment.aliases = one.aliases;
}

std::string engine_words(int status, const std::string& body) {
  std::string words = text(at(parse_sorted(body), "message"));
  std::ranges::replace(words, '\n', ' ');
  return words.empty() ? "HTTP " + std::to_string(status) : words;
}

std::string reattached_container(std::string_view line,
                                 const std::vector<EngineNetwork>& networks) {
  const Json event = parse_sorted(line);
  const Json& actor = at(event, "Actor");
  return std::ranges::count(networks, text(at(actor, "ID")), &EngineNetwork::engine_id) == 0
             ? ""
             : text(at(at(actor, "Attributes"), "container"));
}

bool concerns_networks(std::string_view line) {
  const Json event = parse_sorted(line);
  const std::string type = text(at(event, "Type"));
  const std::string action = text(at(event, "Action"));
  if (type == "network") return true;
  // Of tasks the engine's other listener knows: what they have was given to them here.
  const bool task = at(at(at(event, "Actor"), "Attributes"), kTask).is_string();
  // An ended task is listed, and keeps its networks on this host, until it is destroyed.
  // Its addresses on other networks are listed only once it has started.
  return type == "container" && (!task || action == "destroy" || action == "start");
}

}  // namespace kith
