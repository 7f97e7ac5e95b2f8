#include "agent/config_check.h"

#include <unistd.h>

#include <cstdlib>
#include <filesystem>

#include "agent/address_watch.h"
#include "agent/host_address.h"
#include "cli/terminal.h"

namespace kith {
namespace {

std::string discovery_text(const Config& config, const std::string& address) {
  if (!config.discovery) return "discovery is off";
  if (interface_with(address).empty()) return "it waits for that address or a new one";
  std::string links;
  for (const LanSegment& lan : lan_segments(host_addresses(), address))
    if (lan.announces)
      links += (links.empty() ? "" : ", ") + lan.interface + " (" + lan.broadcast + ")";
  if (!links.empty()) return "it looks for other hosts on " + links;
  return is_loopback(address) ? "on loopback it does not look for other hosts"
                              : "it has no LAN with private addresses, so it needs `join`";
}

/// Empty unless `auto` has more than one address to choose from.
std::string choice_text(const Config& config, const std::string& address) {
  if (config.node.address != "auto") return {};
  std::string others;
  for (const HostAddress& one :
       other_addresses(host_addresses(), address, default_route_address(true)))
    others += (others.empty() ? "" : ", ") + one.address + " (" + one.interface + ")";
  if (others.empty()) return {};
  return "It also has " + others +
         (address_is_provisional(config, address)
              ? ", and moves there if that is where it meets the other hosts. Set node.address to "
                "choose yourself.\n"
              : ". If the other hosts reach it only there, set node.address.\n");
}

/// Values that the agent cannot start with on this host.
std::vector<std::string> faults_on_this_host(const Config& config, const std::string& address) {
  std::vector<std::string> faults;
  std::error_code unreadable;
  const auto data_dir = std::filesystem::status(config.data_dir, unreadable);
  if (std::filesystem::exists(data_dir) && !std::filesystem::is_directory(data_dir))
    faults.push_back("data_dir: " + config.data_dir + " is a file; name a folder");
  const auto listen = parse_host_port(config.api.listen, 0);
  if (listen && !interface_with(address).empty() && !can_bind(listen->host))
    faults.push_back("api.listen: " + listen->host + " is not on this host; write " + address +
                     ", 127.0.0.1, or 0.0.0.0 for all addresses");
  return faults;
}

}  // namespace

bool runs_in_service() {
  return std::getenv("RC_SVCNAME") != nullptr ||
         (std::getenv("INVOCATION_ID") != nullptr && getppid() == 1);
}

int check_config(const Config& config) {
  const char* file = config.file.c_str();
  const auto address = starting_address(config);
  // The agent logs the rest itself, and a file that a release ran with must still start it.
  if (address && runs_in_service()) return 0;

  for (const auto& [key, value] : config.settings)
    print_out("%s: %s\n", key.c_str(), value.c_str());
  if (address)
    print_out("This host is at %s, and %s.\n%s",
              Endpoint{*address, config.gossip.port}.text().c_str(),
              discovery_text(config, *address).c_str(), choice_text(config, *address).c_str());
  std::fflush(stdout);
  if (const auto warning = key_warning(config))
    print_err("%s: warning: %s\n", file, warning->c_str());
  for (const std::string& mistake : config.mistakes) print_err("%s\n", mistake.c_str());
  const std::vector<std::string> faults =
      address ? faults_on_this_host(config, *address) : std::vector{address.error().message};
  for (const std::string& fault : faults) print_err("%s: %s\n", file, fault.c_str());
  if (!faults.empty() || !config.mistakes.empty()) return 1;
  print_out("%s: no faults found\n", file);
  return 0;
}

}  // namespace kith
