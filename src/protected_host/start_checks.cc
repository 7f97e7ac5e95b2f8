#include "protected_host/start_checks.h"

#include <algorithm>
#include <charconv>

#include "base/json.h"
#include "base/shell_word.h"
#include "projects/device_check.h"
#include "protected_host/translation.h"
#include "state/host_paths.h"

namespace kith::protected_host {
namespace {

constexpr const char* kGpuDevice = "/dev/nvidiactl";
constexpr const char* kBridgeOption = "com.docker.network.bridge.name";

bool lacks_path(Step& step, const std::string& path) {
  return step.path(path).kind == PathFacts::Kind::kMissing;
}

bool has_plugin(Step& step, const std::string& name) {
  const std::set<std::string> plugins = step.plugins();
  return plugins.contains(name) || plugins.contains(name + ":latest");
}

bool is_one_of(const std::string& name, std::initializer_list<std::string_view> names) {
  return std::ranges::find(names, name) != names.end();
}

std::string lacks_plugin(const Standby& host, const std::string& user, const std::string& driver) {
  return user + " uses the " + driver + ", which Docker on " + host.name +
         " lacks. Install and enable that plugin there, or use another driver";
}

/// The paths that Docker opens for it.
std::set<std::string> devices_of(const Container& container, const Json& config,
                                 const HostTraits& traits, const HostDevices& devices) {
  std::set<std::string> out;
  for (const Json& device : field(config, {"Devices"}))
    if (const std::string path = text_at(device, "PathOnHost"); path.starts_with('/'))
      out.insert(clean_path(path));
  for (const char* key : {"BlkioWeightDevice", "BlkioDeviceReadBps", "BlkioDeviceWriteBps",
                          "BlkioDeviceReadIOps", "BlkioDeviceWriteIOps"})
    for (const Json& limit : field(config, {key})) out.insert(clean_path(text_at(limit, "Path")));
  for (const Json& asked : field(config, {"DeviceRequests"}))
    if (needed_gpu_vendor(asked, recorded_gpu_vendor(container), devices) == HostDevices::kNvidia)
      out.insert(kGpuDevice);
  // A default runtime is no use of a GPU, unless the container's environment asks for one.
  if ((text_at(config, "Runtime") == "nvidia" && traits.runtime != "nvidia") ||
      field(Json::parse(container.of_host, nullptr, false), {"Runtime", "or"}) == "nvidia")
    out.insert(kGpuDevice);
  out.erase("");
  return out;
}

/// A network's gateway is an address of the host once the network exists.
bool is_planned_gateway(const Ipv4& address, const Provisions& networks) {
  for (const auto& [name, network] : networks) {
    const Json request = Json::parse(network.request, nullptr, false);
    if (!network.creates() || text_at(request, "Driver") != "bridge") continue;
    for (const Json& range : field(request, {"IPAM", "Config"}))
      if (const auto subnet = Ipv4Prefix::parse(text_at(range, "Subnet"));
          subnet && Ipv4::parse(text_at(range, "Gateway")).value_or(subnet->at(1)) == address)
        return true;
  }
  return false;
}

/// Docker before 27 gives a card to only one macvlan network, and no Docker mixes the two drivers.
std::string holder_of_parent(const DockerView& docker, const Json& request) {
  constexpr int kSharesParents = 27;
  const int major = major_version(docker.host);
  const Json& parent = field(request, {"Options", "parent"});
  for (const auto& [name, network] : docker.networks) {
    const Json other = Json::parse(network.request, nullptr, false);
    const std::string driver = text_at(other, "Driver");
    if (name != text_at(request, "Name") && is_one_of(driver, {"macvlan", "ipvlan"}) &&
        field(other, {"Options", "parent"}) == parent &&
        (major < kSharesParents || driver != "macvlan" || driver != text_at(request, "Driver")))
      return name;
  }
  return {};
}

}  // namespace

std::vector<std::string> missing_devices(Step& step, const Standby& host,
                                         const Container& container, const Json& request) {
  const Json& config = field(request, {"HostConfig"});
  const auto is_missing = [&](const std::string& path) {
    const auto holds_it = [&](const std::string& name) { return path_within(path, name); };
    return std::ranges::none_of(host.excluded, holds_it) && lacks_path(step, path);
  };
  const auto lacks = [&](const std::string& path) {
    return container.name + " uses " + (path == kGpuDevice ? "a GPU" : "the device " + path) +
           ", which " + host.name + " lacks. Attach one there, or ";
  };
  const Json& requests = field(config, {"DeviceRequests"});
  const HostDevices devices = requests.empty() ? HostDevices{} : step.devices();
  std::vector<std::string> out;
  for (const std::string& path : devices_of(container, config, step.sight.docker.host, devices))
    if (is_missing(path)) out.push_back(lacks(path) + "recreate that container without it");
  if (out.empty() && !requests.empty())
    if (std::string why = device_obstacle(container.name, requests, recorded_gpu_vendor(container),
                                          host.name, devices);
        !why.empty())
      out.push_back(std::move(why));
  // Docker would put an empty folder in its place.
  for (const auto& [item, writes] : container.mounts)
    if (item.name.starts_with("/dev/") && !path_within(item.name, "/dev/shm") &&
        !container.copied.contains(item) && is_missing(item.name))
      out.push_back(lacks(item.name) + "do without it there with --exclude " +
                    shell_word(item.name));
  return out;
}

std::string missing_log_driver(Step& step, const Standby& host, const Container& container,
                               const Json& request) {
  const Json& config = field(request, {"HostConfig", "LogConfig"});
  const std::string driver = text_at(config, "Type");
  if (is_one_of(driver, {"", "none", "local", "json-file"})) return {};
  // Docker searches for a missing plugin for 15 s, and remembers one that has been removed.
  if (!has_plugin(step, driver) && !step.sight.docker.host.plugins.contains("Log/" + driver))
    return lacks_plugin(host, container.name, "log driver " + driver);
  const bool local_syslog =
      driver == "syslog" && field(config, {"Config", "syslog-address"}).empty();
  const std::string socket = driver == "journald" ? "/run/systemd/journal/socket"
                             : local_syslog       ? "/dev/log"
                                                  : "";
  if (socket.empty() || !lacks_path(step, socket)) return {};
  return container.name + " uses the log driver " + driver + ", and " + host.name + " has no " +
         socket + ". Run that log service there, or use another driver";
}

std::set<UnitPort> published_ports(const Json& request) {
  std::set<UnitPort> out;
  for (const auto& entry : field(request, {"HostConfig", "PortBindings"}).items())
    for (const Json& binding : entry.value()) {
      UnitPort port{entry.key().substr(entry.key().find('/') + 1), 0, text_at(binding, "HostIp")};
      const std::string digits = text_at(binding, "HostPort");
      std::from_chars(digits.data(), digits.data() + digits.size(), port.number);
      if (port.address == "0.0.0.0") port.address.clear();
      if (port.number != 0 && digits.find('-') == std::string::npos) out.insert(std::move(port));
    }
  return out;
}

std::vector<std::string> missing_addresses(Step& step, const Standby& host,
                                           const Container& container, const Json& request,
                                           const Provisions& networks) {
  const Json& config = field(request, {"HostConfig"});
  // Docker publishes no port on the host's network.
  if (text_at(config, "NetworkMode") == "host") return {};
  std::map<std::string, std::string> bound;  // the first port at each address
  for (const auto& entry : field(config, {"PortBindings"}).items())
    for (const Json& binding : entry.value())
      bound.emplace(text_at(binding, "HostIp"), text_at(binding, "HostPort"));
  std::vector<std::string> out;
  for (const auto& [address, port] : bound) {
    const auto ipv4 = Ipv4::parse(address);
    if (address.empty() || step.can_bind(address) ||
        (ipv4 &&
         (std::ranges::count(host.floating, *ipv4) != 0 || is_planned_gateway(*ipv4, networks))))
      continue;
    out.push_back(container.name + " publishes " + (port.empty() ? "a port" : "port " + port) +
                  " at " + address + ", which is no address of " + host.name +
                  ". Publish it without an address, or at the host's LAN address");
  }
  return out;
}

std::string network_obstacle(Step& step, const Standby& host, const Json& request) {
  const DockerView& docker = step.sight.docker;
  const std::string name = text_at(request, "Name");
  const std::string user = "Network " + name;
  const std::string driver = text_at(request, "Driver");
  const std::string ipam = text_of(&field(request, {"IPAM", "Driver"}));
  if (!is_one_of(driver, {"", "bridge", "macvlan", "ipvlan", "overlay"}) &&
      !has_plugin(step, driver))
    return lacks_plugin(host, user, "network driver " + driver);
  if (!is_one_of(ipam, {"", "default", "null"}) && !has_plugin(step, ipam))
    return lacks_plugin(host, user, "IPAM driver " + ipam);
  if (field(request, {"EnableIPv6"}) == true && lacks_path(step, "/proc/sys/net/ipv6"))
    return user + " has IPv6, which the kernel of " + host.name +
           " lacks. Enable IPv6 there, or recreate the network without it";
  if (field(request, {"Options", "com.docker.network.bridge.enable_icc"}) == "false" &&
      lacks_path(step, "/proc/sys/net/bridge"))
    return user + " has enable_icc: false, which needs the kernel module br_netfilter on " +
           host.name +
           ". Install the current kith.service there, which loads it, or recreate the network "
           "without that option";
  if (const std::string parent = text_of(&field(request, {"Options", "parent"})); !parent.empty())
    if (const std::string holder = holder_of_parent(docker, request); !holder.empty())
      return user + " needs the card " + parent + " of " + host.name + ", which network " + holder +
             " has there. Give both networks one name, or remove that one";
  const Json& bridge = field(request, {"Options", kBridgeOption});
  for (const auto& [other, network] : docker.networks)
    if (!bridge.is_null() && other != name &&
        field(Json::parse(network.request, nullptr, false), {"Options", kBridgeOption}) == bridge)
      return user + " needs the bridge " + text_of(&bridge) + ", which network " + other + " on " +
             host.name + " has. Give one of the bridges another name";
  return {};
}

std::string volume_driver_obstacle(Step& step, const Standby& host, const Json& request) {
  const std::string driver = text_at(request, "Driver");
  if (is_one_of(driver, {"", "local"}) || has_plugin(step, driver)) return {};
  return lacks_plugin(host, "Volume " + text_at(request, "Name"), "volume driver " + driver);
}

}  // namespace kith::protected_host
