#include "cli/socket_hint.h"

#include <doctest/doctest.h>

namespace kith {
namespace {

/// `SOCKET` stands for a mount of the Docker socket. Gives the services that get a hint.
std::string hinted(std::string services) {
  for (size_t at = 0; (at = services.find("SOCKET")) != std::string::npos;)
    services.replace(at, 6, R"(volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"])");
  compose::StackInput input;
  input.files = {"/s/compose.yaml"};
  input.directory = "/s";
  input.read = [&](const std::string& path) -> Result<std::string> {
    if (path != input.files.front()) return fail(ErrorCode::kNotFound, "no such file");
    return "services: {" + services + "}";
  };
  const auto stack = compose::load_stack(input);
  REQUIRE_MESSAGE(stack, (stack ? "" : stack.error().message));
  std::string out;
  for (const std::string& hint : cluster_socket_hints(*stack)) {
    CHECK(hint.ends_with("add the label io.kith.docker-socket=cluster"));
    out += hint.at(hint.find("compose.yaml:1: services.") + 25);
  }
  return out;
}

const std::string kRouted = R"(w: {image: web, labels: ["traefik.enable=true"]})";

TEST_CASE("socket hint: a proxy that mounts the Docker socket gets one") {
  for (const std::string image : {"traefik", "registry.test:5000/traefik:v3", "a/nginx-proxy:1",
                                  "a/caddy-docker-proxy", "a/homepage"})
    CHECK(hinted("p: {image: '" + image + "', SOCKET}") == "p");
  CHECK(hinted("p: {image: own, SOCKET, environment: {TRAEFIK_PROVIDERS_DOCKER: x}}") == "p");
  CHECK(hinted("p: {image: own, SOCKET, ports: ['8080:80']}, " + kRouted) == "p");
  CHECK(hinted("p: {image: traefik}, s: {image: a/docker-socket-proxy, SOCKET}") == "s");
}

TEST_CASE("socket hint: tools that manage one host, and proxies that need none, get none") {
  CHECK(hinted("p: {image: traefik, SOCKET}, m: {image: own, SOCKET, ports: ['81:80']}, " +
               kRouted) == "p");
  CHECK(hinted("m: {image: watchtower, SOCKET}, " + kRouted).empty());
  CHECK(hinted("m: {image: own, SOCKET, ports: ['80:80'], labels: [traefik.enable=true]}").empty());
  CHECK(hinted("p: {image: a/nginx-proxy-manager, SOCKET}").empty());
  CHECK(hinted("p: {image: traefik, SOCKET, command: --providers.swarm}").empty());
  CHECK(hinted("p: {image: traefik, SOCKET, labels: [io.kith.docker-socket=cluster]}").empty());
  CHECK(hinted("p: {image: traefik, SOCKET, deploy: {labels: [io.kith.docker-socket=cluster]}}")
            .empty());
}

}  // namespace
}  // namespace kith
