#include "agent/engine_dns.h"

#include <sys/socket.h>
#include <sys/un.h>

#include <fstream>
#include <sstream>

#include "base/json.h"
#include "io/handover.h"

namespace kith {
namespace {

pid_t listening_process(const std::string& path) {
  sockaddr_un to{AF_UNIX, {}};
  path.copy(to.sun_path, sizeof to.sun_path - 1);
  const BoundSocket client(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  ucred peer{};
  socklen_t size = sizeof peer;
  if (::connect(client.fd(), reinterpret_cast<const sockaddr*>(&to), sizeof to) != 0 ||
      ::getsockopt(client.fd(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0)
    return 0;
  return peer.pid;
}

/// Empty unless the process is dockerd.
std::vector<std::string> daemon_arguments(pid_t pid) {
  std::ifstream file("/proc/" + std::to_string(pid) + "/cmdline");
  std::vector<std::string> arguments;
  bool dockerd = false;
  for (std::string word; std::getline(file, word, '\0');) {
    dockerd = dockerd || word.ends_with("dockerd");
    arguments.push_back(word);
  }
  return dockerd ? arguments : std::vector<std::string>();
}

/// The values of `--name VALUE` and `--name=VALUE`.
std::vector<std::string> values_of(const std::vector<std::string>& arguments,
                                   const std::string& name) {
  std::vector<std::string> values;
  for (size_t i = 0; i < arguments.size(); ++i) {
    if (arguments[i] == name && i + 1 < arguments.size()) values.push_back(arguments[i + 1]);
    if (arguments[i].starts_with(name + "="))
      values.push_back(arguments[i].substr(name.size() + 1));
  }
  return values;
}

std::vector<std::string> arguments_of_engine(const std::string& socket) {
  std::vector<std::string> arguments = daemon_arguments(listening_process(socket));
  // With socket activation, systemd is the process that listens.
  if (pid_t pid = 0; arguments.empty() && std::ifstream("/run/docker.pid") >> pid)
    arguments = daemon_arguments(pid);
  return arguments;
}

Json daemon_settings(const std::vector<std::string>& arguments) {
  const auto named = values_of(arguments, "--config-file");
  std::ifstream file(named.empty() ? "/etc/docker/daemon.json" : named.back());
  return Json::parse(file, nullptr, false);
}

}  // namespace

std::vector<std::string> dns_servers_of(const std::vector<std::string>& arguments) {
  std::vector<std::string> servers;
  for (const std::string& list : values_of(arguments, "--dns")) {
    std::istringstream items(list);
    for (std::string item; std::getline(items, item, ',');) servers.push_back(item);
  }
  const auto settings = daemon_settings(arguments);
  if (settings.is_object())
    for (const auto& server : settings.value("dns", Json::array()))
      if (server.is_string()) servers.push_back(server);
  return servers;
}

std::vector<std::string> engine_dns_servers(const std::string& socket) {
  return dns_servers_of(arguments_of_engine(socket));
}

bool engine_writes_firewall(const std::string& socket) {
  const std::vector<std::string> arguments = arguments_of_engine(socket);
  if (arguments.empty()) return false;
  for (const std::string& value : values_of(arguments, "--iptables"))
    if (value.find_first_of("0fF") == 0) return false;  // Go's spellings of false
  const auto settings = daemon_settings(arguments);
  return !settings.contains("iptables") || settings["iptables"] != false;
}

}  // namespace kith
