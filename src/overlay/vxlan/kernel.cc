#include "overlay/vxlan/kernel.h"

#include <arpa/inet.h>
#include <linux/if_bridge.h>
#include <linux/if_link.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netinet/in.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <iterator>
#include <set>
#include <tuple>

#include "overlay/plan/mesh.h"
#include "overlay/vxlan/gratuitous_arp.h"
#include "overlay/vxlan/kernel_entries.h"
#include "overlay/vxlan/routing_tables.h"

namespace kith {
namespace {

/// Bits of the two routes that VPNs lay over the default one.
constexpr uint8_t kHalfOfAll = 1;
/// A VPN's route up to this size leads to a real network, which is avoided. A wider one is a
/// catch-all.
constexpr uint8_t kWidestSite = 16;
constexpr uint16_t kCreate = NLM_F_CREATE | NLM_F_EXCL;

void read_vxlan(ByteView data, KernelLink& link) {
  link.local = kSourceByRoute;
  for_attributes(data, [&](uint16_t type, ByteView value) {
    if (type == IFLA_VXLAN_ID) link.vni = u32_of(value);
    if (type == IFLA_VXLAN_PORT && value.size() == 2)
      link.port = static_cast<uint16_t>(value[0] << 8 | value[1]);
    if (type == IFLA_VXLAN_LOCAL || type == IFLA_VXLAN_LOCAL6)
      link.local = UnderlayAddress::of(value).text();
  });
}

void read_info(ByteView info, KernelLink& link) {
  ByteView data;
  for_attributes(info, [&](uint16_t type, ByteView value) {
    if (type == IFLA_INFO_KIND) link.kind = text_of(value);
    if (type == IFLA_INFO_DATA) data = value;
  });
  if (link.kind == "vxlan") read_vxlan(data, link);
}

KernelLink read_link(ByteView bytes) {
  const auto info = head_of<ifinfomsg>(bytes);
  KernelLink link;
  link.index = info.ifi_index;
  link.up = (info.ifi_flags & IFF_UP) != 0;
  for_attributes(bytes, [&](uint16_t type, ByteView value) {
    if (type == IFLA_IFNAME) link.name = text_of(value);
    if (type == IFLA_ADDRESS) link.mac = mac_of(value);
    if (type == IFLA_MTU) link.mtu = u32_of(value);
    if (type == IFLA_MASTER) link.master = static_cast<int>(u32_of(value));
    if (type == IFLA_IFALIAS) link.alias = text_of(value);
    if (type == IFLA_LINKINFO) read_info(value, link);
  });
  return link;
}

/// The kernel would give it an address of its own, and neighbours to look after.
void without_ipv6(const std::string& device) {
  std::ofstream("/proc/sys/net/ipv6/conf/" + device + "/disable_ipv6") << "1";
}

NetlinkBytes about(uint16_t type, uint16_t flags, int index, bool up = false) {
  ifinfomsg info{};
  info.ifi_family = AF_UNSPEC;
  info.ifi_index = index;
  if (up) info.ifi_flags = info.ifi_change = IFF_UP;
  NetlinkBytes request(type, flags);
  request.body(info);
  return request;
}

NetlinkBytes new_link(const std::string& name, const HostNetwork& network, Mac mac) {
  NetlinkBytes request = about(RTM_NEWLINK, kCreate, 0, true);
  // With an address of its choice, systemd does not choose another.
  request.text(IFLA_IFNAME, name).u32(IFLA_MTU, network.mtu).attribute(IFLA_ADDRESS, mac.bytes);
  return request;
}

NetlinkBytes set_source(const KernelLink& port, const std::string& source) {
  NetlinkBytes request = about(RTM_NEWLINK, 0, port.index);
  const size_t info = request.open(IFLA_LINKINFO);
  request.text(IFLA_INFO_KIND, "vxlan");
  const size_t data = request.open(IFLA_INFO_DATA);
  const UnderlayAddress local = UnderlayAddress::parse(source);
  request.attribute(local.size == 4 ? IFLA_VXLAN_LOCAL : IFLA_VXLAN_LOCAL6, local.view());
  request.close(data);
  request.close(info);
  return request;
}

}  // namespace

std::string link_name(ByteView message) {
  return read_link(message).name;
}

Result<OverlayKernel> OverlayKernel::open() {
  auto netlink = NetlinkSocket::open(NETLINK_ROUTE);
  if (!netlink) return fail(netlink.error());
  return OverlayKernel(std::move(*netlink));
}

Result<OverlayKernel::Links> OverlayKernel::links() {
  Links out;
  NetlinkBytes request = about(RTM_GETLINK, 0, 0);
  const Status dumped = netlink_.dump(request, [&](const nlmsghdr& header, ByteView bytes) {
    if (header.nlmsg_type != RTM_NEWLINK) return;
    KernelLink link = read_link(bytes);
    out[link.name] = std::move(link);
  });
  if (!dumped) return fail(dumped.error());
  return out;
}

Result<HostRoutes> OverlayKernel::routes(const Links& links, const std::string& address) {
  std::map<int, const KernelLink*> by_index;
  for (const auto& [name, link] : links) by_index[link.index] = &link;
  HostRoutes out;
  std::set<HostRoute> found;
  const auto tables = read_routing_tables(netlink_);
  if (!tables) return fail(tables.error());
  const auto add = [&](const KernelRoute& route, const std::string& table) {
    const auto link = by_index.find(route.device);
    if (link != by_index.end() && !link->second->alias.starts_with(kAliasPrefix))
      found.insert({route.prefix, link->second->name + table});
  };
  for (const KernelRoute& route : tables->main)
    if (route.prefix.bits > kHalfOfAll) add(route, "");
  for (const auto& [priority, route] : tables->ahead)
    if (route.prefix.bits >= kWidestSite) add(route, ", table " + std::to_string(route.table));
  for (const HostRoute& route : found)  // what another of its device holds whole says nothing more
    if (std::ranges::none_of(found, [&](const HostRoute& other) {
          return other.device == route.device && other.prefix != route.prefix &&
                 other.prefix.contains(route.prefix);
        }))
      out.routes.push_back(route);
  std::ranges::sort(out.routes, {}, [](const HostRoute& r) {
    return std::tie(r.prefix.bits, r.prefix.base, r.device);
  });
  if (out.routes.size() > kMaxHostRoutes) out.routes.resize(kMaxHostRoutes);

  const UnderlayAddress wanted = UnderlayAddress::parse(address);
  ifaddrmsg any{};
  any.ifa_family = wanted.size == 16 ? AF_INET6 : AF_INET;
  NetlinkBytes addresses(RTM_GETADDR, 0);
  addresses.body(any);
  const Status listed = netlink_.dump(addresses, [&](const nlmsghdr& header, ByteView bytes) {
    const auto head = head_of<ifaddrmsg>(bytes);
    if (header.nlmsg_type != RTM_NEWADDR) return;
    for_attributes(bytes, [&](uint16_t attribute, ByteView value) {
      if (attribute != IFA_LOCAL && attribute != IFA_ADDRESS) return;
      if (!std::ranges::equal(value, wanted.view())) return;
      const auto link = by_index.find(static_cast<int>(head.ifa_index));
      if (link != by_index.end()) out.mtu = link->second->mtu;
    });
  });
  if (!listed) return fail(listed.error());
  return out;
}

std::map<Ipv4Prefix, std::string> OverlayKernel::exempt(const HostOverlay& overlay) {
  std::set<Ipv4Prefix> subnets;
  for (const HostNetwork& network : overlay.networks)
    subnets.insert({network.subnet, network.sliced});
  if (!overlay.evict && if_nametoindex(kMeshDevice) != 0) subnets.insert(kMeshRange);
  return exempt_subnets(netlink_, subnets);
}

Status OverlayKernel::make_bridge(const HostNetwork& network, const Links& links) {
  const Mac mac = Mac::of(network.gateway());
  const auto at = links.find(network.bridge);
  if (at == links.end()) {
    NetlinkBytes request = new_link(network.bridge, network, mac);
    const size_t info = request.open(IFLA_LINKINFO);
    request.text(IFLA_INFO_KIND, "bridge");
    request.close(info);
    if (const int error = netlink_.ask(std::move(request)); error != 0)
      return fail("network " + network.name + ": bridge " + network.bridge + ": " +
                  netlink_.describe(error));
    without_ipv6(network.bridge);
    const auto made = links_now(network.bridge);
    if (!made) return fail(made.error());
    NetlinkBytes alias = about(RTM_SETLINK, 0, made->index);
    alias.text(IFLA_IFALIAS, std::string(kAliasPrefix) + network.id);
    return send_one(std::move(alias), network.bridge);
  }
  const KernelLink& bridge = at->second;
  if (bridge.kind != "bridge")
    return fail("network " + network.name + ": device " + network.bridge + " is no bridge");
  const std::string alias = std::string(kAliasPrefix) + network.id;
  if (bridge.mac == mac && bridge.up && bridge.alias == alias) return {};
  NetlinkBytes request = about(RTM_SETLINK, 0, bridge.index, true);
  request.attribute(IFLA_ADDRESS, mac.bytes).text(IFLA_IFALIAS, alias);
  return send_one(std::move(request), network.bridge);
}

Status OverlayKernel::make_port(const HostNetwork& network, const HostOverlay& overlay,
                                const Links& links) {
  const auto bridge = links.find(network.bridge);
  if (bridge == links.end())
    return fail("network " + network.name + ": bridge " + network.bridge + " is gone");
  auto at = links.find(network.port);
  const std::string& source = network.source.empty() ? overlay.local : network.source;
  const uint16_t udp_port = network.encrypted ? kEncryptedVxlanPort : overlay.port;
  // Of the host's own: no container has it. In a small subnet all bridges have the gateway's MAC
  // address, so other hosts reach this one at the port's.
  const Mac mac = Mac::of(network.small() ? bridge_address(network.slice) : network.slice.base);
  // Changed in place where the kernel can, because connections on the shortcut name the device.
  if (at != links.end() &&
      (at->second.kind != "vxlan" || at->second.vni != network.vni || at->second.port != udp_port ||
       (network.small() && at->second.mac != mac) ||
       (at->second.local != source && netlink_.ask(set_source(at->second, source)) != 0))) {
    if (auto removed = remove(at->second); !removed) return removed;
    at = links.end();
  }
  KernelLink port;
  if (at != links.end()) {
    port = at->second;
  } else {
    NetlinkBytes request = new_link(network.port, network, mac);
    const size_t info = request.open(IFLA_LINKINFO);
    request.text(IFLA_INFO_KIND, "vxlan");
    const size_t data = request.open(IFLA_INFO_DATA);
    const UnderlayAddress local = UnderlayAddress::parse(source);
    request.u32(IFLA_VXLAN_ID, network.vni)
        .attribute(local.size == 4 ? IFLA_VXLAN_LOCAL : IFLA_VXLAN_LOCAL6, local.view())
        .be16(IFLA_VXLAN_PORT, udp_port)
        .u8(IFLA_VXLAN_LEARNING, 0);
    request.close(data);
    request.close(info);
    if (const int error = netlink_.ask(std::move(request)); error != 0)
      return fail(
          "network " + network.name + ": VXLAN port " + network.port + " (VNI " +
          std::to_string(network.vni) + ", UDP port " + std::to_string(udp_port) +
          "): " + netlink_.describe(error) +
          (error == EEXIST ? "; another device has this VNI and port: change overlay.port" : "") +
          (error == EOPNOTSUPP
               ? "; this kernel has no vxlan: `modprobe vxlan` says why. After an update of the "
                 "kernel restart the host; Ubuntu on a Raspberry Pi: apt install "
                 "linux-modules-extra-raspi"
               : ""));
    without_ipv6(network.port);
    const auto made = links_now(network.port);
    if (!made) return fail(made.error());
    port = *made;
  }
  const std::string alias = std::string(kAliasPrefix) + network.id;
  if (port.master == bridge->second.index && port.up && port.alias == alias &&
      port.mtu == network.mtu && at != links.end())
    return {};
  NetlinkBytes join = about(RTM_SETLINK, 0, port.index, true);
  join.u32(IFLA_MASTER, static_cast<uint32_t>(bridge->second.index))
      .u32(IFLA_MTU, network.mtu)
      .text(IFLA_IFALIAS, alias);
  if (auto joined = send_one(std::move(join), network.port); !joined) return joined;
  ifinfomsg info{};
  info.ifi_family = AF_BRIDGE;
  info.ifi_index = port.index;
  NetlinkBytes flags(RTM_SETLINK, 0);
  flags.body(info);
  const size_t nest = flags.open(IFLA_PROTINFO);
  flags.u8(IFLA_BRPORT_LEARNING, 0).u8(IFLA_BRPORT_NEIGH_SUPPRESS, 1);
  flags.close(nest);
  return send_one(std::move(flags), network.port);
}

Result<KernelLink> OverlayKernel::links_now(const std::string& name) {
  auto all = links();
  if (!all) return fail(all.error());
  const auto at = all->find(name);
  if (at == all->end()) return fail("device " + name + " is gone");
  return at->second;
}

/// The engine gives the bridge its own address, but only when it makes the network or starts.
Status OverlayKernel::settle_addresses(const HostNetwork& network, const KernelLink& bridge) {
  using Address = std::pair<Ipv4, uint8_t>;  // with the bits of its network
  std::vector<Address> there;
  ifaddrmsg any{};
  any.ifa_family = AF_INET;
  NetlinkBytes request(RTM_GETADDR, 0);
  request.body(any);
  const Status dumped = netlink_.dump(request, [&](const nlmsghdr& header, ByteView bytes) {
    const auto head = head_of<ifaddrmsg>(bytes);
    if (header.nlmsg_type != RTM_NEWADDR || static_cast<int>(head.ifa_index) != bridge.index)
      return;
    for_attributes(bytes, [&](uint16_t attribute, ByteView value) {
      if (attribute == IFA_LOCAL) there.emplace_back(ipv4_of(value), head.ifa_prefixlen);
    });
  });
  if (!dumped) return dumped;
  const Address own{network.gateway(), network.subnet.bits};
  std::set<Address> wanted;
  if (network.small()) wanted.insert({bridge_address(network.slice), network.sliced.bits});
  for (const Ipv4 address : network.addresses) wanted.insert({address, 32});
  std::vector<NetlinkBytes> requests;
  const auto say = [&](const Address& address, bool present) {
    ifaddrmsg message{};
    message.ifa_family = AF_INET;
    message.ifa_prefixlen = address.second;
    message.ifa_index = static_cast<uint32_t>(bridge.index);
    NetlinkBytes one(present ? RTM_NEWADDR : RTM_DELADDR, present ? kReplace : 0);
    one.body(message).be32(IFA_LOCAL, address.first.value).be32(IFA_ADDRESS, address.first.value);
    if (present && address == own)
      one.be32(IFA_BROADCAST, network.subnet.at(network.subnet.size() - 1).value);
    requests.push_back(std::move(one));
  };
  // An engine that starts takes the first that it finds for its own, and drops the network if its
  // real one is in the way then.
  const bool anew = there.empty() || there.front() != own;
  for (const Address& address : there)
    if (anew || (address != own && !wanted.contains(address))) say(address, false);
  if (anew) say(own, true);
  for (const Address& address : wanted)
    if (anew || std::ranges::find(there, address) == there.end()) say(address, true);
  return send(std::move(requests), "addresses of " + network.bridge);
}

Status OverlayKernel::settle(const HostNetwork& network, const Links& links) {
  const auto bridge = links.find(network.bridge);
  const auto port = links.find(network.port);
  if (bridge == links.end() || port == links.end())
    return fail("network " + network.name + ": its devices are gone");
  if (auto good = settle_addresses(network, bridge->second); !good) return good;
  KernelEntries there;
  const int port_index = port->second.index;
  const int bridge_index = bridge->second.index;
  for (const uint8_t family : {uint8_t{AF_BRIDGE}, uint8_t{AF_INET}}) {
    ndmsg any{};
    any.ndm_family = family;
    NetlinkBytes request(RTM_GETNEIGH, 0);
    request.body(any);
    const Status dumped = netlink_.dump(request, [&](const nlmsghdr& header, ByteView bytes) {
      if (header.nlmsg_type != RTM_NEWNEIGH) return;
      if (auto entry = read_entry(bytes, port_index, bridge_index)) there.insert(std::move(*entry));
    });
    if (!dumped) return dumped;
  }
  const KernelEntries wanted = entries_of(network);
  Status sent =
      send(difference(there, wanted, port_index, bridge_index), "entries of " + network.port);
  announce_new_macs(there, wanted, bridge_index);
  return sent;
}

Status OverlayKernel::change(const HostNetwork& before, const HostNetwork& after,
                             const Links& links) {
  const auto bridge = links.find(after.bridge);
  const auto port = links.find(after.port);
  if (bridge == links.end() || port == links.end())
    return fail("network " + after.name + ": its devices are gone");
  if (before.addresses != after.addresses)
    if (auto good = settle_addresses(after, bridge->second); !good) return good;
  // Of thousands few differ: the rest need not be taken apart.
  HostNetwork gone;
  HostNetwork come;
  gone.flood = before.flood;
  come.flood = after.flood;
  std::ranges::set_difference(before.remotes, after.remotes, std::back_inserter(gone.remotes));
  std::ranges::set_difference(after.remotes, before.remotes, std::back_inserter(come.remotes));
  const KernelEntries from = entries_of(gone);
  const KernelEntries to = entries_of(come);
  Status sent = send(difference(from, to, port->second.index, bridge->second.index),
                     "entries of " + after.port);
  announce_new_macs(from, to, bridge->second.index);
  return sent;
}

Status OverlayKernel::remove(const KernelLink& link) {
  return send_one(about(RTM_DELLINK, 0, link.index), link.name);
}

Status OverlayKernel::send_one(NetlinkBytes request, const std::string& what) {
  std::vector<NetlinkBytes> one;
  one.push_back(std::move(request));
  return send(std::move(one), what);
}

/// What was to go and is gone already is no fault.
Status OverlayKernel::send(std::vector<NetlinkBytes> requests, const std::string& what) {
  for (const auto& [place, error] : netlink_.ask_all(std::move(requests)))
    if (error != ENOENT && error != EADDRNOTAVAIL)
      return fail(what + ": " + netlink_.describe(error));
  return {};
}

}  // namespace kith
