#include "cli/socket_hint.h"

#include <algorithm>
#include <cctype>
#include <initializer_list>
#include <string_view>

#include "base/json.h"

namespace kith {
namespace {

constexpr const char* kLabel = "io.kith.docker-socket";

using compose::StackService;

Json container_field(const StackService& service, const std::string& key, const Json& fallback) {
  return service.spec.value(Json::json_pointer("/TaskTemplate/ContainerSpec/" + key), fallback);
}

bool contains_any(const std::string& text, std::initializer_list<std::string_view> words) {
  return std::ranges::any_of(words, [&](auto word) { return text.find(word) != text.npos; });
}

/// `ghcr.io/a/b:1` -> `ghcr.io/a/b`
std::string repository(const StackService& service) {
  std::string image = container_field(service, "Image", "").get<std::string>();
  image = image.substr(0, image.find('@'));
  const size_t slash = image.rfind('/');
  return image.substr(0, image.find(':', slash == std::string::npos ? 0 : slash));
}

/// Its command and variables, in lower case and with dots for underscores.
std::string settings(const StackService& service) {
  std::string text;
  for (const char* key : {"Command", "Args", "Env"})
    text += dump(container_field(service, key, {}));
  for (char& c : text)
    c = c == '_' ? '.' : static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return text;
}

bool mounts_host_socket(const StackService& service) {
  const Json mounts = container_field(service, "Mounts", Json::array());
  return std::any_of(mounts.begin(), mounts.end(), [](const Json& mount) {
    const std::string source = text_of(member(mount, "Source"));
    return source == "/var/run/docker.sock" || source == "/run/docker.sock";
  });
}

bool has_socket_label(const StackService& service) {
  return service.spec.value("Labels", Json()).contains(kLabel) ||
         container_field(service, "Labels", {}).contains(kLabel);
}

bool has_proxy_labels(const StackService& service) {
  const Json labels = container_field(service, "Labels", Json::object());
  for (const auto& [name, value] : labels.items())
    if (name.starts_with("traefik.") || name.starts_with("caddy")) return true;
  return contains_any(settings(service), {"\"virtual.host"});
}

bool is_known_proxy(const StackService& service) {
  const std::string image = "/" + repository(service);
  return image.ends_with("/traefik") || image.ends_with("/caddy-docker-proxy") ||
         image.ends_with("/nginx-proxy") ||
         contains_any(settings(service), {"providers.docker", "caddy.ingress.networks"});
}

bool reads_containers(const StackService& service, const compose::Stack& stack) {
  // The cluster socket has no services and tasks.
  if (contains_any(settings(service), {"providers.swarm", "swarmmode"})) return false;
  if (is_known_proxy(service) || repository(service).ends_with("/homepage")) return true;
  const bool has_proxy = std::ranges::any_of(stack.services, is_known_proxy);
  if (repository(service).ends_with("socket-proxy")) return has_proxy;
  // An unknown image is taken for the proxy if nothing else is, and it publishes a web port.
  const Json ports = service.spec.value(Json::json_pointer("/EndpointSpec/Ports"), Json::array());
  const bool serves_web = std::any_of(ports.begin(), ports.end(), [](const Json& port) {
    const int target = port.value("TargetPort", 0);
    return target == 80 || target == 443;
  });
  return !has_proxy && serves_web && std::ranges::any_of(stack.services, [&](const auto& other) {
    return &other != &service && has_proxy_labels(other);
  });
}

}  // namespace

std::vector<std::string> cluster_socket_hints(const compose::Stack& stack) {
  std::vector<std::string> hints;
  for (const StackService& service : stack.services)
    if (mounts_host_socket(service) && !has_socket_label(service) &&
        reads_containers(service, stack))
      hints.push_back(service.at +
                      ": through the Docker socket it sees only the containers of its own host; to "
                      "show it the whole cluster, read-only, add the label " +
                      kLabel + "=cluster");
  return hints;
}

}  // namespace kith
