#include "api/cluster_socket/container.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

#include "api/words.h"
#include "base/json.h"
#include "base/time_text.h"
#include "overlay/plan/engine_name.h"
#include "state/run_options.h"

namespace kith {
namespace {

/// The project of a service that belongs to no stack.
constexpr const char* kDefaultProject = "kith";

/// nginx-proxy is configured by variables of the containers behind it. Others may hold passwords.
bool configures_proxy(std::string_view variable) {
  constexpr std::array<std::string_view, 14> kPrefixes = {"VIRTUAL_",
                                                          "LETSENCRYPT_HOST=",
                                                          "LETSENCRYPT_EMAIL=",
                                                          "ACME_HOST=",
                                                          "ACME_HTTP_CHALLENGE_LOCATION=",
                                                          "CERT_NAME=",
                                                          "ENABLE_HTTP_ON_MISSING_CERT=",
                                                          "EXTERNAL_HTTP_PORT=",
                                                          "EXTERNAL_HTTPS_PORT=",
                                                          "HSTS=",
                                                          "HTTPS_METHOD=",
                                                          "NETWORK_ACCESS=",
                                                          "SERVER_TOKENS=",
                                                          "SSL_POLICY="};
  return std::ranges::any_of(kPrefixes, [&](auto prefix) { return variable.starts_with(prefix); });
}

/// 0 if `text` does not begin with a port number.
uint16_t port_number(std::string_view text) {
  uint16_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

void read_ports(const Json& ports, ClusterContainer& out) {
  if (!ports.is_object()) return;
  for (const auto& [key, published] : ports.items()) {
    if (port_number(key) == 0) continue;
    const size_t slash = key.find('/');
    auto& bindings =
        out.ports[{port_number(key), slash == std::string::npos ? "tcp" : key.substr(slash + 1)}];
    if (!published.is_array()) continue;
    for (const Json& one : published)
      bindings.push_back({text_at(one, "HostIp"), port_number(text_at(one, "HostPort"))});
  }
}

void read_networks(const Json& networks, ClusterContainer& out) {
  if (!networks.is_object()) return;
  for (const auto& [name, one] : networks.items()) {
    const Json& bits = at(one, "IPPrefixLen");
    out.networks[overlay_name(name)] = {
        .id = text_at(one, "NetworkID"),
        .address = text_at(one, "IPAddress"),
        .prefix_bits = bits.is_number_unsigned() ? bits.get<unsigned>() : 0,
        .address6 = text_at(one, "GlobalIPv6Address"),
        .gateway = text_at(one, "Gateway"),
        .mac = text_at(one, "MacAddress")};
  }
}

/// A proxy that is not told which network to use takes any, and need not be on the ingress.
void hide_ingress(ClusterContainer& container) {
  if (container.networks.size() > 1)
    std::erase_if(container.networks, [](const auto& one) { return one.second.id == kIngressId; });
}

}  // namespace

std::vector<std::string> ClusterContainer::names() const {
  std::vector<std::string> all = other_names;
  all.insert(all.begin(), name);
  return all;
}

Result<ClusterContainer> parse_container(std::string_view inspected) {
  const Json json = parse_sorted(inspected);
  ClusterContainer out;
  out.id = text_at(json, "Id");
  if (out.id.empty())
    return fail(ErrorCode::kInvalid, "Docker's answer does not describe a container");
  out.name = text_at(json, "Name");
  if (out.name.starts_with('/')) out.name.erase(0, 1);
  out.image_id = text_at(json, "Image");
  out.created = parse_time(text_at(json, "Created"), {}).value_or(WallTime{});
  out.network_mode = overlay_name(text_at(at(json, "HostConfig"), "NetworkMode"));

  const Json& state = at(json, "State");
  out.running = text_at(state, "Status") == "running";
  out.exited = text_at(state, "Status") == "exited";
  out.started = parse_time(text_at(state, "StartedAt"), {}).value_or(WallTime{});
  for (const Health health : {Health::kStarting, Health::kHealthy, Health::kUnhealthy})
    if (text_at(at(state, "Health"), "Status") == health_word(health)) out.health = health;

  const Json& config = at(json, "Config");
  out.image = text_at(config, "Image");
  out.hostname = text_at(config, "Hostname");
  if (const Json& labels = at(config, "Labels"); labels.is_object())
    for (const auto& [key, value] : labels.items()) out.labels[key] = text(value);
  for (const Json& variable : at(config, "Env"))
    if (configures_proxy(text(variable))) out.variables.push_back(text(variable));

  read_ports(at(config, "ExposedPorts"), out);
  read_ports(at(at(json, "NetworkSettings"), "Ports"), out);
  read_networks(at(at(json, "NetworkSettings"), "Networks"), out);
  return out;
}

void use_remote_networks(ClusterContainer& container, const NodeView& host,
                         std::span<const Attachment> attachments,
                         std::span<const NetworkEntry> networks) {
  container.networks.clear();
  if (container.network_mode == "host") {
    // Given the mode `host`, a proxy would connect to its own host.
    container.network_mode = "default";
    ClusterContainer::Network& network = container.networks["host"];
    (Ipv4::parse(host.address) ? network.address : network.address6) = host.address;
    return;
  }
  for (const Attachment& attachment : attachments)
    for (const NetworkEntry& network : networks)
      if (network.doc.id == attachment.network)
        container.networks[network.doc.name] = {.id = network.doc.id,
                                                .address = attachment.address.text(),
                                                .prefix_bits = network.doc.subnet.bits,
                                                .address6 = {},
                                                .gateway = network.doc.gateway.text(),
                                                .mac = attachment.mac.text()};
  hide_ingress(container);
}

void use_local_networks(ClusterContainer& container, std::span<const NetworkEntry> networks) {
  container.local = true;
  for (const NetworkEntry& network : networks)
    if (const auto at = container.networks.find(network.doc.name); at != container.networks.end())
      at->second.id = network.doc.id;
  hide_ingress(container);
}

void describe_task(ClusterContainer& container, const TaskRecord& task, const ServiceDoc* service) {
  container.health = task.health;
  // Proxies name a route after these two labels, and so treat the replicas as one service. The
  // real containers must not have them, or Compose would take those for its own.
  const auto stack = container.labels.find("com.docker.stack.namespace");
  const bool stacked =
      stack != container.labels.end() && task.slot.service.starts_with(stack->second + "_");
  const std::string project = stacked ? stack->second : kDefaultProject;
  const std::string key = task.slot.service.substr(stacked ? project.size() + 1 : 0);
  container.labels["com.docker.compose.project"] = project;
  container.labels["com.docker.compose.service"] = key;
  if (service == nullptr) return;
  // Dashboards are configured with the names that Compose gave.
  const auto& labels = service->spec.labels;
  if (const auto own = labels.find(kContainerNameLabel); own != labels.end())
    container.other_names = {std::exchange(container.name, own->second)};
  else if (stacked && task.slot.index != 0)
    container.other_names = {project + "-" + key + "-" + std::to_string(task.slot.index)};
  for (const PortSpec& port : service->spec.ports) {
    if (port.host_mode) continue;  // the engine reports those
    auto& bindings = container.ports[{port.target, port.protocol}];
    if (port.published != 0 && port.addresses.empty())
      bindings.push_back({"0.0.0.0", port.published});
    for (const std::string& address : port.addresses) bindings.push_back({address, port.published});
  }
}

bool is_discoverable(const TaskRecord& task) {
  // The cluster reports a container that awaits its first health check as starting.
  const bool runs = task.state == TaskState::kRunning ||
                    (task.state == TaskState::kStarting && task.health == Health::kStarting);
  const bool stays = task.desired == TaskState::kRunning || task.desired == TaskState::kComplete;
  return runs && stays && !task.container_id.empty();
}

}  // namespace kith
