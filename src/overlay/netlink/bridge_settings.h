#pragma once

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
};
/// Of all bridges.
[[nodiscard]] Result<std::vector<BridgePort>> bridge_ports(NetlinkSocket& socket);

/// Sets what service addresses and published ports need of a network's bridge, and of the
/// containers on it: its frames pass the firewall, and a container that is sent to itself hears
/// itself (which every newcomer needs anew). kNotFound: there is no such bridge, or it went
/// meanwhile.
[[nodiscard]] Status set_bridge(const std::string& name);
/// Whether 127.0.0.1 is routed to it, for who uses a published port from this host. Only while the
/// rules keep containers from doing the same (CVE-2020-8558). Of a bridge that is not there, none.
[[nodiscard]] Status route_loopback(const std::string& bridge, bool on);

}  // namespace kith
