#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/ipv4.h"
#include "base/result.h"
#include "overlay/netlink/netlink_socket.h"
#include "overlay/plan/forwarding.h"
#include "overlay/plan/host_events.h"

namespace kith {

/// A device, as the kernel has it.
struct KernelLink {
  int index = 0;
  std::string name;
  std::string kind;   ///< bridge, vxlan, veth; empty for others
  std::string alias;  ///< of ours: kAliasPrefix and the network's id
  Mac mac;
  uint32_t mtu = 0;
  int master = 0;
  bool up = false;
  uint32_t vni = 0;   ///< of a vxlan
  uint16_t port = 0;  ///< the same
  std::string local;  ///< the same, numeric
};
constexpr std::string_view kAliasPrefix = "kith network ";

/// Of the body and attributes of a message about a device.
[[nodiscard]] std::string link_name(ByteView message);

/// Makes the kernel's part of a host's overlay: bridges, VXLAN ports, and what is forwarded where.
/// What is right already is not touched. Errors are for people.
class OverlayKernel {
 public:
  [[nodiscard]] static Result<OverlayKernel> open();

  using Links = std::map<std::string, KernelLink>;  ///< by name
  [[nodiscard]] Result<Links> links();
  /// Of the main table and those ahead of it, and the size of packets on the device that has
  /// `address`.
  [[nodiscard]] Result<HostRoutes> routes(const Links& links, const std::string& address);
  /// Keeps a VPN from taking the traffic of its networks and tunnels: see `exempt_subnets`.
  [[nodiscard]] std::map<Ipv4Prefix, std::string> exempt(const HostOverlay& overlay);

  /// Before the engine's network is made, which gives it its address.
  [[nodiscard]] Status make_bridge(const HostNetwork& network, const Links& links);
  /// The VXLAN port in the bridge, the bridge's further addresses, and all entries, compared with
  /// what is there.
  [[nodiscard]] Status make_port(const HostNetwork& network, const HostOverlay& overlay,
                                 const Links& links);
  [[nodiscard]] Status settle(const HostNetwork& network, const Links& links);
  /// What changed since `before` was settled, without looking at what is there.
  [[nodiscard]] Status change(const HostNetwork& before, const HostNetwork& after,
                              const Links& links);
  [[nodiscard]] Status remove(const KernelLink& link);

 private:
  explicit OverlayKernel(NetlinkSocket netlink) : netlink_(std::move(netlink)) {}
  [[nodiscard]] Status settle_addresses(const HostNetwork& network, const KernelLink& bridge);
  [[nodiscard]] Result<KernelLink> links_now(const std::string& name);
  [[nodiscard]] Status send_one(NetlinkBytes request, const std::string& what);
  [[nodiscard]] Status send(std::vector<NetlinkBytes> requests, const std::string& what);

  NetlinkSocket netlink_;
};

}  // namespace kith
