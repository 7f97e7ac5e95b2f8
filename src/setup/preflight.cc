#include "setup/preflight.h"

#include <linux/magic.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "agent/host_address.h"
#include "base/json.h"
#include "cli/client.h"
#include "cli/terminal.h"
#include "copier/tree/files.h"
#include "io/address.h"
#include "report/answers.h"

namespace kith::setup {
namespace {

/// A Swarm manager waits 20 s for a lost leader.
constexpr Duration kDockerPatience = std::chrono::seconds(30);

Status check_docker(const std::string& socket) {
  const auto answer = AgentClient(socket).ask("GET", "/info", {}, kDockerPatience);
  const Json info = answer ? Json::parse(*answer, nullptr, false) : Json();
  if (!info.is_object())
    return fail("Docker does not answer at " + socket + "; " +
                (access(socket.c_str(), F_OK) == 0 ? "start it" : "install and start it") +
                ", or add --witness or --no-docker for a host that runs no containers");
  const Json* swarm = member(info, "Swarm");
  const std::string state = swarm != nullptr ? text_of(member(*swarm, "LocalNodeState")) : "";
  if (!state.empty() && state != "inactive")
    print(
        "This host is in a Docker swarm, which keeps running. Once all its nodes have kith, "
        "`kith import swarm` on a manager takes its services over.\n");
  return {};
}

Status check_port(const Endpoint& at, int type, const std::string& key) {
  const auto address = to_sockaddr(at);
  if (!address) return fail(address.error());
  const copier::Fd probe(socket(address->ss_family, type | SOCK_CLOEXEC, 0));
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

Status check_on_disk(const std::string& what, const std::string& folder) {
  struct statfs info {};
  for (std::filesystem::path at = folder; statfs(at.c_str(), &info) != 0; at = at.parent_path())
    if (!at.has_relative_path()) return {};
  const auto type = static_cast<uint32_t>(info.f_type);
  if (type != TMPFS_MAGIC && type != RAMFS_MAGIC) return {};
  return fail(what + " " + folder +
              " is in RAM, so this host would lose it at each boot; mount a disk there, or a "
              "folder of one");
}

bool is_read_only(const std::string& folder) {
  std::filesystem::path at = folder;
  while (access(at.c_str(), F_OK) != 0 && at.has_relative_path()) at = at.parent_path();
  return access(at.c_str(), W_OK) != 0 && errno == EROFS;
}

std::optional<ClusterKey> stored_key(const std::string& data_dir) {
  const auto key = ClusterKey::parse(copier::read_file(data_dir + "/key").value_or(""));
  return key ? std::optional(*key) : std::nullopt;
}

std::map<std::string, std::string> symptoms_of(const AgentClient& agent) {
  std::map<std::string, std::string> all;
  const auto answer = agent.ask("GET", "/kith/v1/faults", {}, std::chrono::seconds(10));
  for (const FaultAnswer& fault :
       answers_from<FaultAnswer>(Json::parse(answer.value_or(""), nullptr, false)))
    for (const SymptomAnswer& symptom : fault.symptoms) all[symptom.code] = symptom.text;
  return all;
}

}  // namespace kith::setup
