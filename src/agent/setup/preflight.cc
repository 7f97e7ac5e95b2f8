#include "agent/setup/preflight.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "agent/host_address.h"
#include "base/json.h"
#include "cli/client.h"
#include "gossip/channel.h"
#include "io/address.h"
#include "io/resolver.h"
#include "volumes/tree/files.h"

namespace kith::setup {
namespace {

constexpr timeval kSeedPatience{4, 0};
constexpr Duration kDockerPatience = std::chrono::seconds(20);

Status check_docker(const std::string& socket) {
  const auto answer = AgentClient(socket).ask("GET", "/info", {}, kDockerPatience);
  const Json info = answer ? Json::parse(*answer, nullptr, false) : Json();
  if (!info.is_object())
    return fail("Docker does not answer at " + socket + "; " +
                (access(socket.c_str(), F_OK) == 0 ? "start it" : "install and start it") +
                ", or add --witness for a host that runs no containers");
  const Json* swarm = member(info, "Swarm");
  const std::string state = swarm != nullptr ? text_of(member(*swarm, "LocalNodeState")) : "";
  if (state.empty() || state == "inactive") return {};
  return fail(
      "this host is still in a Docker swarm; save your stack files and secrets, then run "
      "`docker swarm leave --force`, which stops the swarm's tasks here and deletes their "
      "anonymous volumes. On the last manager, it also deletes the swarm's services and secrets");
}

Status check_port(const Endpoint& at, int type, const std::string& key) {
  const auto address = to_sockaddr(at);
  if (!address) return fail(address.error());
  const volumes::Fd probe(socket(address->ss_family, type | SOCK_CLOEXEC, 0));
  const int reuse = type == SOCK_STREAM ? 1 : 0;  // past the last agent's closed connections
  setsockopt(probe.get(), SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse);
  if (bind(probe.get(), reinterpret_cast<const sockaddr*>(&*address), sizeof *address) == 0 ||
      errno != EADDRINUSE)
    return {};
  return fail(std::string(type == SOCK_STREAM ? "TCP" : "UDP") + " port " +
              std::to_string(at.port) + " (" + key +
              ") is in use; stop the program that `ss -tulpn` shows on it, which may "
              "be an agent that was started by hand");
}

Result<Endpoint> numeric_seed(const Endpoint& seed) {
  if (is_address(seed.host)) return seed;
  Loop loop;
  Resolver resolver(loop);
  std::optional<Result<std::vector<std::string>>> found;
  resolver.lookup(seed.host, [&](auto addresses) { found = std::move(addresses); });
  if (!loop.run_until([&] { return found.has_value(); }, kDockerPatience))
    return fail("no name server answers");
  if (!*found) return fail(found->error());
  return Endpoint{(*found)->front(), seed.port};
}

/// Stops before the handshake's last message, so that the seed admits nobody.
Result<std::string> greet(const Endpoint& seed, const Config& config) {
  const auto numeric = numeric_seed(seed);
  if (!numeric) return fail(numeric.error());
  const auto address = to_sockaddr(*numeric);
  if (!address) return fail(address.error());
  const volumes::Fd stream(socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  for (const int option : {SO_SNDTIMEO, SO_RCVTIMEO})
    setsockopt(stream.get(), SOL_SOCKET, option, &kSeedPatience, sizeof kSeedPatience);
  if (connect(stream.get(), reinterpret_cast<const sockaddr*>(&*address), sizeof *address) != 0)
    return fail(errno == EINPROGRESS ? "no answer" : std::strerror(errno));
  const Identity self = Identity::generate();
  const KeyRing keys(ClusterKey{config.key});
  SecureChannel channel = SecureChannel::client(self, keys, cluster_id_of(config.cluster));
  const Bytes hello = channel.start();
  if (send(stream.get(), hello.data(), hello.size(), MSG_NOSIGNAL) < 0)
    return fail(std::strerror(errno));
  std::vector<Bytes> frames;
  for (Bytes reply; reply.empty();) {
    std::array<uint8_t, 512> piece{};
    const ssize_t size = recv(stream.get(), piece.data(), piece.size(), 0);
    if (size < 0 && errno == EAGAIN) return fail("no answer");
    if (size <= 0 || !channel.receive({piece.data(), static_cast<size_t>(size)}, frames, reply))
      return fail(ErrorCode::kUnauthentic, "refused");
  }
  sockaddr_storage own{};
  socklen_t size = sizeof own;
  getsockname(stream.get(), reinterpret_cast<sockaddr*>(&own), &size);
  return from_sockaddr(reinterpret_cast<const sockaddr*>(&own)).host;
}

}  // namespace

Status check_host(const Config& config) {
  if (!config.engine.docker_socket.empty())
    if (Status docker = check_docker(config.engine.docker_socket); !docker) return docker;
  const auto address = choose_address(config.node.address, config.join);
  if (!address) return fail(address.error().message + " (--address sets node.address)");
  for (const int type : {SOCK_STREAM, SOCK_DGRAM})
    if (Status free = check_port({*address, config.gossip.port}, type, "gossip.port"); !free)
      return free;
  if (const auto listen = parse_host_port(config.api.listen, 0))
    return check_port(*listen, SOCK_STREAM, "api.listen");
  return {};
}

Result<std::string> reach_cluster(const Config& config) {
  std::string unreachable;
  std::string refusing;
  for (const std::string& name : config.join) {
    const auto seed = parse_host_port(name, config.gossip.port);
    if (!seed) return fail(seed.error());
    auto own = greet(*seed, config);
    if (own) return own;
    if (own.error().code == ErrorCode::kUnauthentic) refusing = seed->text();
    unreachable +=
        (unreachable.empty() ? "" : ", ") + seed->text() + " (" + own.error().message + ")";
  }
  if (!refusing.empty())
    return fail(refusing +
                " does not accept the invitation's key, which may have been rotated "
                "since; run `kith invite` again");
  return fail(ErrorCode::kUnavailable,
              "no host of cluster " + config.cluster + " can be reached: " + unreachable +
                  "; open that port for TCP and UDP between the hosts. If they are behind NAT and "
                  "this host is not, add --advertise with this host's public address");
}

std::optional<ClusterKey> stored_key(const std::string& data_dir) {
  const auto key = ClusterKey::parse(volumes::read_file(data_dir + "/key").value_or(""));
  return key ? std::optional(*key) : std::nullopt;
}

}  // namespace kith::setup
