#include "protected_host/docker/traits_reader.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netpacket/packet.h>
#include <sys/stat.h>

#include <bit>
#include <filesystem>
#include <sstream>

#include "base/json.h"
#include "copier/tree/files.h"
#include "engine/docker/host_devices.h"

namespace kith::protected_host {
namespace {

/// Below /dev, as in bus/usb/001/002.
constexpr int kDeepestDevice = 3;
constexpr size_t kMostDeviceGroups = 4096;
/// A shorter prefix is a VPN's way to replace the default route.
constexpr int kWidestRouteBits = 8;

std::string first_line_of(std::initializer_list<const char*> files) {
  for (const char* file : files)
    if (const std::string all = copier::read_file(file).value_or(""); !all.empty())
      return all.substr(0, all.find('\n'));
  return {};
}

void read_groups(const std::string& socket, HostTraits& out) {
  namespace fs = std::filesystem;
  out.groups.clear();
  struct stat found {};
  for (const char* path : {socket.c_str(), "/run/docker.sock", "/var/run/docker.sock"})
    if (stat(path, &found) == 0) out.groups[path] = found.st_gid;
  std::error_code failed;
  for (fs::recursive_directory_iterator at("/dev", failed), end;
       !failed && at != end && out.groups.size() < kMostDeviceGroups; at.increment(failed)) {
    const std::string name = at->path().filename();
    // These come and go with sessions, or are further names of all devices.
    const bool skipped =
        at.depth() == 0 && (name == "pts" || name == "shm" || name == "mqueue" || name == "char" ||
                            name == "block" || name.starts_with("std") || name.starts_with("vcs"));
    if (skipped || at.depth() >= kDeepestDevice) at.disable_recursion_pending();
    if (!skipped && stat(at->path().c_str(), &found) == 0 && found.st_gid != 0 &&
        (S_ISCHR(found.st_mode) || S_ISBLK(found.st_mode)))
      out.groups[at->path()] = found.st_gid;
  }
}

bool is_card_name(std::string_view name) {
  constexpr size_t kBridgeOfDocker = 15;  // br- and 12 digits of the network's ID
  return name != "lo" && !name.starts_with("docker") && !name.starts_with("veth") &&
         !(name.starts_with("br-") && name.size() == kBridgeOfDocker);
}

Ipv4 address_in(const sockaddr* address) {
  return {ntohl(reinterpret_cast<const sockaddr_in*>(address)->sin_addr.s_addr)};
}

void read_cards(HostTraits& out) {
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) return;
  out.cards.clear();
  for (const ifaddrs* at = list; at != nullptr; at = at->ifa_next) {
    const std::string label = at->ifa_name;
    if (!is_card_name(label) || label.ends_with(":kith")) continue;
    Card& card = out.cards[label.substr(0, label.find(':'))];
    card.up = (at->ifa_flags & IFF_RUNNING) != 0;
    if (at->ifa_addr == nullptr) {
      card.ethernet = false;
    } else if (at->ifa_addr->sa_family == AF_PACKET) {
      card.ethernet =
          reinterpret_cast<const sockaddr_ll*>(at->ifa_addr)->sll_hatype == ARPHRD_ETHER;
    } else if (at->ifa_addr->sa_family == AF_INET) {
      card.addresses.push_back(address_in(at->ifa_addr));
      if (const int bits = std::popcount(address_in(at->ifa_netmask).value); bits < 32)
        card.subnets.insert(Ipv4Prefix::around(card.addresses.back(), static_cast<uint8_t>(bits)));
    }
  }
  freeifaddrs(list);
  // Lines such as `eth0.20 | 20 | eth0`.
  std::istringstream vlans(copier::read_file("/proc/net/vlan/config").value_or(""));
  for (std::string line; std::getline(vlans, line);) {
    std::ranges::replace(line, '|', ' ');
    std::istringstream words(line);
    std::string name;
    if (words >> name && out.cards.contains(name))
      words >> out.cards.at(name).vlan >> out.cards.at(name).trunk;
  }
}

void read_routes(HostTraits& out) {
  out.routes.clear();
  out.main_card.clear();
  std::istringstream table(copier::read_file("/proc/net/route").value_or(""));
  for (std::string line; std::getline(table, line);) {
    std::istringstream words(line);
    std::string card;
    std::string unused;
    uint32_t destination = 0;
    uint32_t gateway = 0;
    uint32_t mask = 0;
    if (!(words >> card >> std::hex >> destination >> gateway >> unused >> unused >> unused >>
          unused >> mask) ||
        !is_card_name(card))
      continue;
    // The kernel lists the lowest metric first.
    if (mask == 0 && out.main_card.empty()) out.main_card = card;
    if (const int bits = std::popcount(mask); gateway == 0 && bits >= kWidestRouteBits)
      out.routes.emplace(Ipv4Prefix::around({ntohl(destination)}, static_cast<uint8_t>(bits)),
                         card);
  }
}

}  // namespace

Status read_engine_traits(const copier::Engine& engine, HostTraits& out) {
  const auto body = engine.ask("GET", "/info");
  if (!body) return fail(body.error());
  const Json info = Json::parse(*body, nullptr, false);
  const Json& cores = field(info, {"NCPU"});
  out.cores = cores.is_number_integer() ? cores.get<int64_t>() : 0;
  out.version = text_at(info, "ServerVersion");
  out.runtime = text_at(info, "DefaultRuntime");
  out.log_driver = text_at(info, "LoggingDriver");
  out.runtimes = out.plugins = {};
  for (const auto& runtime : field(info, {"Runtimes"}).items()) out.runtimes.insert(runtime.key());
  for (const auto& kind : field(info, {"Plugins"}).items())
    for (const Json& name : kind.value()) out.plugins.insert(kind.key() + "/" + text_of(&name));
  out.devices = read_host_devices(*body);
  out.pools.clear();
  for (const Json& pool : field(info, {"DefaultAddressPools"}))
    if (const auto base = Ipv4Prefix::parse(text_at(pool, "Base"))) out.pools.push_back(*base);
  // Docker's API does not tell them. The file counts only if Docker has its driver from there.
  const Json file =
      Json::parse(copier::read_file("/etc/docker/daemon.json").value_or(""), nullptr, false);
  const std::string driver = text_at(file, "log-driver");
  out.log_options.clear();
  if (out.log_driver == (driver.empty() ? "json-file" : driver))
    for (const auto& option : field(file, {"log-opts"}).items())
      out.log_options[option.key()] = text_of(&option.value());
  return {};
}

void read_kernel_traits(const std::string& socket, HostTraits& out) {
  out.cpus =
      first_line_of({"/sys/fs/cgroup/cpuset.cpus.effective", "/sys/devices/system/cpu/online"});
  out.memory_nodes =
      first_line_of({"/sys/fs/cgroup/cpuset.mems.effective", "/sys/devices/system/node/online"});
  read_groups(socket, out);
  read_cards(out);
  read_routes(out);
}

}  // namespace kith::protected_host
