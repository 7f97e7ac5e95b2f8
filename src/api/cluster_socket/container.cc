#include "api/cluster_socket/container.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

#include <nlohmann/json.hpp>

#include "api/words.h"
#include "base/time_text.h"
#include "overlay/plan/engine_name.h"
#include "state/run_options.h"

namespace kith {
namespace {

/// The project of a service that belongs to no stack.
constexpr const char* kDefaultProject = "kith";

// Not base/json.h, whose limits a container with a large port range exceeds.
using EngineJson = nlohmann::json;

const EngineJson& engine_field(const EngineJson& object, const char* key) {
  static const EngineJson kNull;
  const auto found = object.find(key);
  return found == object.end() ? kNull : *found;
}

std::string engine_text(const EngineJson& value) {
  return value.is_string() ? value.get<std::string>() : std::string();
}

std::string engine_text_at(const EngineJson& object, const char* key) {
  return engine_text(engine_field(object, key));
}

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

void read_ports(const EngineJson& ports, ClusterContainer& out) {
  if (!ports.is_object()) return;
  for (const auto& [key, published] : ports.items()) {
    if (port_number(key) == 0) continue;
    const size_t slash = key.find('/');
    auto& bindings =
        out.ports[{port_number(key), slash == std::string::npos ? "tcp" : key.substr(slash + 1)}];
    if (!published.is_array()) continue;
    for (const EngineJson& one : published)
      bindings.push_back(
          {engine_text_at(one, "HostIp"), port_number(engine_text_at(one, "HostPort"))});
  }
}

void read_networks(const EngineJson& networks, ClusterContainer& out) {
  if (!networks.is_object()) return;
  for (const auto& [name, one] : networks.items()) {
    const EngineJson& bits = engine_field(one, "IPPrefixLen");
    out.networks[overlay_name(name)] = {
        .id = engine_text_at(one, "NetworkID"),
        .address = engine_text_at(one, "IPAddress"),
        .prefix_bits = bits.is_number_unsigned() ? bits.get<unsigned>() : 0,
        .address6 = engine_text_at(one, "GlobalIPv6Address"),
        .gateway = engine_text_at(one, "Gateway"),
        .mac = engine_text_at(one, "MacAddress")};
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
  const EngineJson json = EngineJson::parse(inspected, nullptr, false);
  ClusterContainer out;
  out.id = engine_text_at(json, "Id");
  if (out.id.empty())
    return fail(ErrorCode::kInvalid, "Docker's answer does not describe a container");
  out.name = engine_text_at(json, "Name");
  if (out.name.starts_with('/')) out.name.erase(0, 1);
  out.image_id = engine_text_at(json, "Image");
  out.created = parse_time(engine_text_at(json, "Created"), {}).value_or(WallTime{});
  out.network_mode = overlay_name(engine_text_at(engine_field(json, "HostConfig"), "NetworkMode"));

  const EngineJson& state = engine_field(json, "State");
  out.running = engine_text_at(state, "Status") == "running";
  out.exited = engine_text_at(state, "Status") == "exited";
  out.started = parse_time(engine_text_at(state, "StartedAt"), {}).value_or(WallTime{});
  for (const Health health : {Health::kStarting, Health::kHealthy, Health::kUnhealthy})
    if (engine_text_at(engine_field(state, "Health"), "Status") == health_word(health))
      out.health = health;

  const EngineJson& config = engine_field(json, "Config");
  out.image = engine_text_at(config, "Image");
  out.hostname = engine_text_at(config, "Hostname");
  if (const EngineJson& labels = engine_field(config, "Labels"); labels.is_object())
    for (const auto& [key, value] : labels.items()) out.labels[key] = engine_text(value);
  for (const EngineJson& variable : engine_field(config, "Env"))
    if (configures_proxy(engine_text(variable))) out.variables.push_back(engine_text(variable));

  read_ports(engine_field(config, "ExposedPorts"), out);
  read_ports(engine_field(engine_field(json, "NetworkSettings"), "Ports"), out);
  read_networks(engine_field(engine_field(json, "NetworkSettings"), "Networks"), out);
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
