#include "overlay/netlink/bridge_settings.h"

#include <net/if.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/if_bridge.h>
#include <linux/if_link.h>
#include <linux/net_namespace.h>
#include <linux/rtnetlink.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "overlay/netlink/netlink_bytes.h"
#include "overlay/netlink/netlink_socket.h"
#include "overlay/plan/forwarding.h"

namespace kith {
namespace {

constexpr const char* kBridgeFilter = "/proc/sys/net/bridge/bridge-nf-call-iptables";
constexpr size_t kLinkHeader = NLMSG_ALIGN(sizeof(ifinfomsg));

NetlinkBytes link_request(uint16_t type, uint8_t family, int index) {
  NetlinkBytes out(type, 0);
  ifinfomsg link{};
  link.ifi_family = family;
  link.ifi_index = index;
  out.body(link);
  return out;
}

int set_bridge_option(NetlinkSocket& socket, int bridge, uint16_t option, ByteView value) {
  NetlinkBytes message = link_request(RTM_NEWLINK, AF_UNSPEC, bridge);
  const size_t info = message.open(IFLA_LINKINFO);
  message.text(IFLA_INFO_KIND, "bridge");
  const size_t data = message.open(IFLA_INFO_DATA);
  message.attribute(option, value);
  message.close(data);
  message.close(info);
  return socket.ask(std::move(message));
}

int send_back(NetlinkSocket& socket, int port) {
  NetlinkBytes message = link_request(RTM_SETLINK, AF_BRIDGE, port);
  const size_t settings = message.open(IFLA_PROTINFO);
  message.u8(IFLA_BRPORT_MODE, 1);
  message.close(settings);
  return socket.ask(std::move(message));
}

std::string sysctl_path(const std::string& device, const char* key) {
  return "/proc/sys/net/ipv4/conf/" + device + "/" + key;
}

int sysctl(const std::string& device, const char* key) {
  int value = 0;
  std::ifstream(sysctl_path(device, key)) >> value;
  return value;
}

Status set_sysctl(const std::string& device, const char* key, int value) {
  if (sysctl(device, key) == value) return {};
  if (std::ofstream file(sysctl_path(device, key)); file << value << std::flush) return {};
  return fail(sysctl_path(device, key) + ": cannot be set to " + std::to_string(value));
}

/// A container on several networks may answer by another than the one it was asked on, which the
/// strict filter takes for a forgery. The larger of both settings counts.
Status accept_from_other_networks(const std::string& bridge) {
  constexpr int kStrict = 1;
  constexpr int kLoose = 2;
  if (std::max(sysctl("all", "rp_filter"), sysctl(bridge, "rp_filter")) != kStrict) return {};
  return set_sysctl(bridge, "rp_filter", kLoose);
}

/// `only_of`: a bridge; 0: all.
Result<std::vector<BridgePort>> list_bridge_ports(NetlinkSocket& socket, int only_of) {
  std::vector<BridgePort> out;
  const auto look = [&](const nlmsghdr&, ByteView message) {
    if (message.size() < kLinkHeader) return;
    ifinfomsg link{};
    std::memcpy(&link, message.data(), sizeof link);
    const ByteView attributes = message.subspan(kLinkHeader);
    const auto bridge = static_cast<int>(u32_of(find_attribute(attributes, IFLA_MASTER)));
    if (bridge == 0) return;
    const ByteView info = find_attribute(attributes, IFLA_LINKINFO);
    const ByteView port = find_attribute(info, IFLA_INFO_SLAVE_DATA);
    const ByteView hairpin = find_attribute(port, IFLA_BRPORT_MODE);
    out.push_back({link.ifi_index, bridge, text_of(find_attribute(info, IFLA_INFO_KIND)),
                   !hairpin.empty() && hairpin[0] != 0,
                   text_of(find_attribute(attributes, IFLA_IFNAME))});
    if (const ByteView id = find_attribute(attributes, IFLA_LINK_NETNSID); !id.empty())
      out.back().peer_namespace = u32_of(id);
  };
  NetlinkBytes request = link_request(RTM_GETLINK, AF_UNSPEC, 0);
  if (only_of != 0) request.u32(IFLA_MASTER, static_cast<uint32_t>(only_of));
  if (auto listed = socket.dump(request, look); !listed) return fail(listed.error());
  return out;
}

}  // namespace

bool sees_bridged_packets() {
  return access(kBridgeFilter, F_OK) == 0;
}

Result<std::vector<BridgePort>> bridge_ports(NetlinkSocket& socket) {
  return list_bridge_ports(socket, 0);
}

Result<std::set<std::string>> container_bridges(NetlinkSocket& socket) {
  std::map<uint32_t, std::string> bridges;
  std::set<uint32_t> with_uplink;
  const auto look = [&](const nlmsghdr&, ByteView message) {
    if (message.size() < kLinkHeader) return;
    ifinfomsg link{};
    std::memcpy(&link, message.data(), sizeof link);
    const ByteView attributes = message.subspan(kLinkHeader);
    const std::string name = text_of(find_attribute(attributes, IFLA_IFNAME));
    const std::string kind =
        text_of(find_attribute(find_attribute(attributes, IFLA_LINKINFO), IFLA_INFO_KIND));
    if (kind == "bridge") bridges[static_cast<uint32_t>(link.ifi_index)] = name;
    if (kind != "veth" && !name.starts_with(kPortPrefix))
      with_uplink.insert(u32_of(find_attribute(attributes, IFLA_MASTER)));
  };
  if (auto listed = socket.dump(link_request(RTM_GETLINK, AF_UNSPEC, 0), look); !listed)
    return fail(listed.error());
  std::set<std::string> out;
  for (const auto& [index, name] : bridges)
    if (!with_uplink.contains(index)) out.insert(name);
  return out;
}

std::optional<uint32_t> namespace_id(NetlinkSocket& socket, int fd) {
  NetlinkBytes request(RTM_GETNSID, 0);
  request.body(rtgenmsg{AF_UNSPEC}).u32(NETNSA_FD, static_cast<uint32_t>(fd));
  const auto answer = socket.get(std::move(request));
  constexpr size_t kHeader = NLMSG_ALIGN(sizeof(rtgenmsg));
  if (!answer || answer->size() < kHeader) return std::nullopt;
  return u32_of(find_attribute(ByteView(*answer).subspan(kHeader), NETNSA_NSID));
}

Status set_bridge(const std::string& name) {
  const int index = static_cast<int>(if_nametoindex(name.c_str()));
  if (index == 0) return fail(ErrorCode::kNotFound, name + ": there is no such bridge");
  auto socket = NetlinkSocket::open(NETLINK_ROUTE);
  if (!socket) return fail(socket.error());
  const auto refused = [&](int error) {  // what is gone meanwhile needs nothing
    return error != 0 && error != ENODEV && error != ENOENT;
  };
  if (sees_bridged_packets())
    if (const int error =
            set_bridge_option(*socket, index, IFLA_BR_NF_CALL_IPTABLES, bytes_of(uint8_t{1}));
        refused(error))
      return fail(name + ": nf_call_iptables: " + socket->describe(error));
  const auto ports = list_bridge_ports(*socket, index);
  if (!ports) return fail(ports.error());
  for (const BridgePort& port : *ports) {
    if (port.bridge != index || port.kind == "vxlan" || port.sends_back)
      continue;  // tunnels must not
    if (const int error = send_back(*socket, port.index); refused(error))
      return fail(name + ": hairpin: " + socket->describe(error));
  }
  return accept_from_other_networks(name);
}

Status filter_lldp(const std::string& bridge) {
  constexpr uint16_t kLldp = 1U << 0x0e;  // 01:80:c2:00:00:0e
  const int index = static_cast<int>(if_nametoindex(bridge.c_str()));
  if (index == 0) return {};
  auto socket = NetlinkSocket::open(NETLINK_ROUTE);
  if (!socket) return fail(socket.error());
  // Each write announces a change of the bridge.
  if (const auto link = socket->get(link_request(RTM_GETLINK, AF_UNSPEC, index));
      link && link->size() >= kLinkHeader) {
    const ByteView info = find_attribute(ByteView(*link).subspan(kLinkHeader), IFLA_LINKINFO);
    const ByteView mask =
        find_attribute(find_attribute(info, IFLA_INFO_DATA), IFLA_BR_GROUP_FWD_MASK);
    if (std::ranges::equal(mask, bytes_of(kLldp))) return {};
  }
  const int error = set_bridge_option(*socket, index, IFLA_BR_GROUP_FWD_MASK, bytes_of(kLldp));
  if (error == 0 || error == ENODEV) return {};
  return fail(bridge + ": group_fwd_mask: " + socket->describe(error));
}

Status route_loopback(const std::string& bridge, bool on) {
  if (bridge.empty() || if_nametoindex(bridge.c_str()) == 0) return {};
  return set_sysctl(bridge, "route_localnet", on ? 1 : 0);
}

}  // namespace kith
