#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "overlay/netlink/netlink_socket.h"

namespace kith {

/// Whether bridged packets can pass the firewall at all: br_netfilter is loaded.
[[nodiscard]] bool sees_bridged_packets();

/// What is on a bridge.
struct BridgePort {
  int index = 0;
  int bridge = 0;
  std::string kind;         ///< veth, vxlan; empty for others
  bool sends_back = false;  ///< where a frame came from
  std::string name = {};
  std::optional<uint32_t> peer_namespace = {};  ///< of a veth's other end: see `namespace_id`
};
/// Of all bridges.
[[nodiscard]] Result<std::vector<BridgePort>> bridge_ports(NetlinkSocket& socket);

/// The names of the bridges without an uplink: their ports are veths or kith's own VXLAN devices.
[[nodiscard]] Result<std::set<std::string>> container_bridges(NetlinkSocket& socket);
/// The number under which the socket's network namespace knows the open one.
[[nodiscard]] std::optional<uint32_t> namespace_id(NetlinkSocket& socket, int fd);

/// Sets what service addresses and published ports need of a network's bridge, and of the
/// containers on it: its frames pass the firewall, and a container that is sent to itself hears
/// itself (which every newcomer needs anew). kNotFound: there is no such bridge, or it went
/// meanwhile.
[[nodiscard]] Status set_bridge(const std::string& name);
/// Treats LLDP like other multicast. Otherwise a bridge learns such a frame's source without asking
/// any firewall. Does nothing if there is no such bridge.
[[nodiscard]] Status filter_lldp(const std::string& bridge);
/// Whether 127.0.0.1 is routed to it, for who uses a published port from this host. Only while the
/// rules keep containers from doing the same (CVE-2020-8558). Of a bridge that is not there, none.
[[nodiscard]] Status route_loopback(const std::string& bridge, bool on);

}  // namespace kith
