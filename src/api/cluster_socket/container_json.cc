#include "api/cluster_socket/container_json.h"

#include <algorithm>
#include <array>

#include "api/words.h"
#include "base/json.h"
#include "base/time_text.h"

namespace kith {
namespace {

Json networks_json(const ClusterContainer& container) {
  Json out = Json::object();
  for (const auto& [name, network] : container.networks)
    out[name] = {{"NetworkID", network.id},
                 {"EndpointID", ""},
                 {"Gateway", network.gateway},
                 {"IPAddress", network.address},
                 {"IPPrefixLen", network.prefix_bits},
                 {"GlobalIPv6Address", network.address6},
                 {"MacAddress", network.mac}};
  return out;
}

std::string status_text(const ClusterContainer& container, WallTime now) {
  const std::string up =
      "Up " + human_duration(std::max<int64_t>(0, now.ms - container.started.ms) / 1000);
  if (container.health == Health::kNone) return up;
  return up + (container.health == Health::kStarting ? " (health: " : " (") +
         std::string(health_word(container.health)) + ")";
}

/// True without such a key, or if one of its values passes.
template <class Test>
bool any_value(const Filters& filters, std::string_view key, Test test) {
  return !filters.has(key) || std::ranges::any_of(filters.values(key), test);
}

/// Docker takes a regular expression. Of that, the anchors are supported.
bool name_matches(std::string_view name, std::string_view pattern) {
  const bool at_start = pattern.starts_with('^') || pattern.starts_with('/');
  for (const std::string_view prefix : {"^", "/?", "/"})
    if (pattern.starts_with(prefix)) pattern.remove_prefix(prefix.size());
  if (pattern.ends_with('$')) {
    pattern.remove_suffix(1);
    return at_start ? name == pattern : name.ends_with(pattern);
  }
  return at_start ? name.starts_with(pattern) : name.find(pattern) != std::string_view::npos;
}

/// With or without the tag and the digest.
bool image_matches(const std::string& image, const std::string& wanted) {
  return image == wanted || image.starts_with(wanted + ":") || image.starts_with(wanted + "@");
}

Answer<void> check_values(const Filters& filters, const std::string& key,
                          std::initializer_list<std::string_view> known) {
  for (const std::string& value : filters.values(key)) {
    if (std::ranges::find(known, value) != known.end()) continue;
    std::string all;
    for (const std::string_view one : known) all.append(all.empty() ? "" : ", ").append(one);
    return refuse(400, "invalid filter '" + key + "=" + value + "': use one of " + all);
  }
  return {};
}

}  // namespace

Json container_summary(const ClusterContainer& container, WallTime now) {
  Json names = Json::array();
  for (const std::string& name : container.names()) names.push_back("/" + name);
  Json ports = Json::array();
  for (const auto& [port, bindings] : container.ports) {
    if (bindings.empty()) ports.push_back({{"PrivatePort", port.first}, {"Type", port.second}});
    for (const ClusterContainer::Binding& binding : bindings)
      ports.push_back({{"IP", binding.address},
                       {"PrivatePort", port.first},
                       {"PublicPort", binding.port},
                       {"Type", port.second}});
  }
  return {{"Id", container.id},
          {"Names", std::move(names)},
          {"Image", container.image},
          {"ImageID", container.image_id},
          {"Command", ""},
          {"Created", container.created.ms / 1000},
          {"Ports", std::move(ports)},
          {"Labels", container.labels},
          {"State", "running"},
          {"Status", status_text(container, now)},
          {"Health", {{"Status", health_word(container.health)}, {"FailingStreak", 0}}},
          {"HostConfig", {{"NetworkMode", container.network_mode}}},
          {"NetworkSettings", {{"Networks", networks_json(container)}}},
          {"Mounts", Json::array()}};
}

Json container_details(const ClusterContainer& container) {
  Json exposed = Json::object();
  Json ports = Json::object();
  for (const auto& [port, bindings] : container.ports) {
    const std::string key = std::to_string(port.first) + "/" + port.second;
    exposed[key] = Json::object();
    Json& published = ports[key];  // null unless it is
    for (const ClusterContainer::Binding& binding : bindings)
      published.push_back(
          {{"HostIp", binding.address}, {"HostPort", std::to_string(binding.port)}});
  }
  Json state = {{"Status", "running"},
                {"Running", true},
                {"Paused", false},
                {"Restarting", false},
                {"Dead", false},
                {"ExitCode", 0},
                {"StartedAt", rfc3339(container.started)},
                {"FinishedAt", rfc3339({})}};
  if (container.health != Health::kNone)
    state["Health"] = {
        {"Status", health_word(container.health)}, {"FailingStreak", 0}, {"Log", Json::array()}};
  return {
      {"Id", container.id},
      {"Name", "/" + container.name},
      {"Created", rfc3339(container.created)},
      {"Image", container.image_id},
      {"State", std::move(state)},
      {"HostConfig", {{"NetworkMode", container.network_mode}}},
      {"Mounts", Json::array()},
      {"Config",
       {{"Hostname", container.hostname},
        {"Image", container.image},
        {"Env", container.variables},
        {"ExposedPorts", std::move(exposed)},
        {"Labels", container.labels}}},
      {"NetworkSettings", {{"Ports", std::move(ports)}, {"Networks", networks_json(container)}}}};
}

std::string container_event_json(const ClusterEvent& event, const Filters& filters) {
  const std::string& image = event.attributes.at("image");
  const auto is_action = [&](const std::string& wanted) {
    return event.action == wanted || event.action.starts_with(wanted + ":");
  };
  const auto is_container = [&](const std::string& wanted) {
    return event.id.starts_with(wanted) || event.name.starts_with(wanted);
  };
  const auto is_image = [&](const std::string& wanted) { return image_matches(image, wanted); };
  if (!filters.exact("type", event.type) || !filters.exact("scope", "local") ||
      !filters.labels("label", event.attributes) || !any_value(filters, "event", is_action) ||
      !any_value(filters, "container", is_container) || !any_value(filters, "image", is_image))
    return {};
  // Older clients read the first three fields.
  return dump({{"status", event.action},
               {"id", event.id},
               {"from", image},
               {"Type", event.type},
               {"Action", event.action},
               {"Actor", {{"ID", event.id}, {"Attributes", event.attributes}}},
               {"scope", "local"},
               {"time", event.at.ms / 1000},
               {"timeNano", event.at.ms * 1'000'000}});
}

Answer<void> check_container_filters(const Filters& filters) {
  constexpr std::array<std::string_view, 8> kKeys = {"ancestor", "health", "id",      "is-task",
                                                     "label",    "name",   "network", "status"};
  if (const auto known = filters.only(kKeys); !known) {
    std::string all;
    for (const std::string_view key : kKeys) all.append(all.empty() ? "" : ", ").append(key);
    return refuse(400, known.error().message + ": the cluster socket supports " + all);
  }
  for (const std::string& name : filters.values("name"))
    if (name.find_first_of("*+|()[]{}\\") != std::string::npos)
      return refuse(400, "invalid filter 'name=" + name +
                             "': the cluster socket matches plain text, with optional ^ and $");
  if (auto ok = check_values(filters, "health", {"starting", "healthy", "unhealthy", "none"}); !ok)
    return ok;
  if (auto ok = check_values(filters, "is-task", {"true", "false"}); !ok) return ok;
  return check_values(filters, "status",
                      {"created", "restarting", "running", "removing", "paused", "exited", "dead"});
}

bool matches(const ClusterContainer& container, const Filters& filters) {
  const auto has_name = [&](const std::string& wanted) {
    return std::ranges::any_of(container.names(),
                               [&](const std::string& name) { return name_matches(name, wanted); });
  };
  const auto has_image = [&](const std::string& wanted) {
    return container.image_id == wanted || image_matches(container.image, wanted);
  };
  const auto has_network = [&](const std::string& wanted) {
    return std::ranges::any_of(container.networks, [&](const auto& network) {
      return network.first == wanted || network.second.id.starts_with(wanted);
    });
  };
  const bool is_task = container.labels.contains("com.docker.swarm.task");
  return filters.prefix("id", container.id) && filters.labels("label", container.labels) &&
         filters.exact("status", "running") &&
         filters.exact("health", health_word(container.health)) &&
         filters.exact("is-task", is_task ? "true" : "false") &&
         any_value(filters, "name", has_name) && any_value(filters, "ancestor", has_image) &&
         any_value(filters, "network", has_network);
}

}  // namespace kith
