#include "agent/host_identity.h"

#include <ifaddrs.h>
#include <netpacket/packet.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <set>
#include <tuple>

#include <yaml-cpp/yaml.h>

#include "agent/identity_file.h"
#include "base/shell_word.h"
#include "base/text.h"
#include "copier/tree/files.h"
#include "gossip/message.h"
#include "setup/layout.h"

namespace kith {

std::vector<std::string> hardware_addresses(const std::vector<std::string>& devices) {
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) return {};
  std::set<std::string> found;
  for (const ifaddrs* one = list; one != nullptr; one = one->ifa_next) {
    if (one->ifa_addr == nullptr || one->ifa_addr->sa_family != AF_PACKET) continue;
    const auto* link = reinterpret_cast<const sockaddr_ll*>(one->ifa_addr);
    const ByteView mac(link->sll_addr, 6);
    const std::string name = one->ifa_name;
    const bool card = access(("/sys/class/net/" + name + "/device").c_str(), F_OK) == 0;
    if (link->sll_halen == mac.size() && std::ranges::count(mac, 0) < 6 &&
        (card || std::ranges::count(devices, name) != 0) && found.size() < kMaxHardwareAddresses)
      found.insert(to_hex(mac));
  }
  freeifaddrs(list);
  return {found.begin(), found.end()};
}

bool unchanged_since_last_start(const Config& config) {
  struct stat epoch {};
  if (stat((config.data_dir + "/epoch").c_str(), &epoch) != 0) return false;
  // No tool can set the time of a change, as `cp -p` sets that of a modification.
  const auto is_older = [&](const std::string& path) {
    struct stat file {};
    struct stat link {};
    const auto before = [&](const timespec& time) {
      return std::tie(time.tv_sec, time.tv_nsec) <=
             std::tie(epoch.st_mtim.tv_sec, epoch.st_mtim.tv_nsec);
    };
    return stat(path.c_str(), &file) == 0 && lstat(path.c_str(), &link) == 0 &&
           before(file.st_ctim) && before(link.st_ctim);
  };
  const auto text = copier::read_file(config.file);
  if (!text) return false;
  try {
    const YAML::Node file = YAML::Load(with_line_feeds(*text));
    return is_older(config.file) &&
           (!file["key_file"] || is_older(file["key_file"].as<std::string>()));
  } catch (const YAML::Exception&) {
    return false;
  }
}

std::string command_options(const Config& config) {
  std::error_code ignored;
  const std::string path = std::filesystem::absolute(config.file, ignored).string();
  return path == setup::kConfigPath ? "" : " --config " + shell_word(path);
}

std::string unclaimed_name(const std::string& name, const std::string& data_dir,
                           const NodeId& node) {
  if (load_taken_name(data_dir) != name) return name;
  const std::string suffix = "-" + node.docker_id().substr(0, 4);
  return name.substr(0, kMaxNodeName - suffix.size()) + suffix;
}

}  // namespace kith
