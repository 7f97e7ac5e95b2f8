#include "overlay/netlink/bridge_settings.h"

#include <net/if.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/if_bridge.h>
#include <linux/if_link.h>
#include <linux/rtnetlink.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <string>
#include <utility>
#include <vector>

#include "overlay/netlink/netlink_bytes.h"
#include "overlay/netlink/netlink_socket.h"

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

int let_firewall_see(NetlinkSocket& socket, int bridge) {
  NetlinkBytes message = link_request(RTM_NEWLINK, AF_UNSPEC, bridge);
  const size_t info = message.open(IFLA_LINKINFO);
  message.text(IFLA_INFO_KIND, "bridge");
  const size_t data = message.open(IFLA_INFO_DATA);
  message.u8(IFLA_BR_NF_CALL_IPTABLES, 1);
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
                   !hairpin.empty() && hairpin[0] != 0});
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

Status set_bridge(const std::string& name) {
  const int index = static_cast<int>(if_nametoindex(name.c_str()));
  if (index == 0) return fail(ErrorCode::kNotFound, name + ": there is no such bridge");
  auto socket = NetlinkSocket::open(NETLINK_ROUTE);
  if (!socket) return fail(socket.error());
  const auto refused = [&](int error) {  // what is gone meanwhile needs nothing
    return error != 0 && error != ENODEV && error != ENOENT;
  };
  if (sees_bridged_packets())
    if (const int error = let_firewall_see(*socket, index); refused(error))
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

Status route_loopback(const std::string& bridge, bool on) {
  if (bridge.empty() || if_nametoindex(bridge.c_str()) == 0) return {};
  return set_sysctl(bridge, "route_localnet", on ? 1 : 0);
}

}  // namespace kith
