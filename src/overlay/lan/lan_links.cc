#include "overlay/lan/lan_links.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/if_ether.h>
#include <netpacket/packet.h>
#include <sys/socket.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/rtnetlink.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cstring>
#include <map>

#include "overlay/nat/nft_batch.h"
#include "overlay/nat/nft_socket.h"
#include "overlay/netlink/default_route.h"
#include "overlay/netlink/netlink_socket.h"
#include "overlay/plan/floating.h"
#include "overlay/plan/forwarding.h"
#include "overlay/plan/mesh.h"

namespace kith {
namespace {

bool is_container_device(std::string_view name) {
  constexpr size_t kDockersBridgeName = 15;  // br- and 12 digits of the network's id
  return name.starts_with("docker") || name.starts_with("veth") ||
         name.starts_with(kBridgePrefix) ||
         (name.starts_with("br-") && name.size() == kDockersBridgeName);
}

Ipv4 ipv4_at(const sockaddr* address) {
  return {ntohl(reinterpret_cast<const sockaddr_in*>(address)->sin_addr.s_addr)};
}

/// Each link's index, and its MAC address if ARP works on it.
std::map<std::string, LanLink> links_by_name(const ifaddrs* list) {
  std::map<std::string, LanLink> out;
  for (const ifaddrs* at = list; at != nullptr; at = at->ifa_next) {
    if (at->ifa_addr == nullptr || at->ifa_addr->sa_family != AF_PACKET) continue;
    const auto* hardware = reinterpret_cast<const sockaddr_ll*>(at->ifa_addr);
    LanLink& link = out[at->ifa_name] = {{}, hardware->sll_ifindex, at->ifa_name};
    link.tunnel = hardware->sll_hatype != ARPHRD_ETHER || (at->ifa_flags & IFF_NOARP) != 0;
    link.carrier = (at->ifa_flags & IFF_RUNNING) != 0;
    if (!link.tunnel && link.carrier)
      std::memcpy(link.own.mac.bytes.data(), hardware->sll_addr, ETH_ALEN);
  }
  return out;
}

/// The index of the link that the kernel would send by; 0 if there is none.
int device_towards(Ipv4 address) {
  auto socket = NetlinkSocket::open(NETLINK_ROUTE);
  if (!socket) return 0;
  NetlinkBytes request(RTM_GETROUTE, 0);
  request.body(rtmsg{AF_INET, 32, 0, 0, 0, 0, 0, 0, 0}).be32(RTA_DST, address.value);
  const auto route = socket->get(std::move(request));
  if (!route || route->size() < sizeof(rtmsg)) return 0;
  return static_cast<int>(u32_of(find_attribute(ByteView(*route).subspan(sizeof(rtmsg)), RTA_OIF)));
}

/// The kernel keeps the route of a static address whose cable is pulled. Replies then go there even
/// if Wi-Fi is in the same subnet, so a floating address on Wi-Fi would answer only ARP.
void disable_shadowed(std::vector<LanLink>& links, std::set<Ipv4> local) {
  for (const LanLink& link : links) local.insert(link.own.address);
  for (const LanLink& dead : links) {
    const Ipv4Prefix subnet = dead.own.subnet();
    const auto shadowed = [&](const LanLink& one) {
      return !one.own.mac.none() && one.own.subnet() == subnet;
    };
    if (!dead.own.mac.none() || std::ranges::none_of(links, shadowed)) continue;
    Ipv4 neighbour = subnet.at(subnet.size() / 2);
    while (local.contains(neighbour)) ++neighbour.value;
    if (device_towards(neighbour) != dead.index) continue;
    for (LanLink& link : links)
      if (shadowed(link)) link.own.mac = {};
  }
}

NetlinkBytes floating_request(uint16_t type, uint16_t flags, const LanLink& link, Ipv4 address) {
  NetlinkBytes request(type, flags);
  request.body(ifaddrmsg{AF_INET, 32, 0, RT_SCOPE_UNIVERSE, static_cast<uint32_t>(link.index)})
      .be32(IFA_LOCAL, address.value)
      .be32(IFA_ADDRESS, address.value);
  return request;
}

}  // namespace

std::vector<LanAddress> LanLinks::addresses() const {
  std::vector<LanAddress> out;
  for (const LanLink& link : links) out.push_back(link.own);
  return out;
}

bool LanLinks::unplugged() const {
  const bool only_tunnels = std::ranges::all_of(links, &LanLink::tunnel);
  return std::ranges::none_of(
      links, [&](const LanLink& link) { return link.carrier && (only_tunnels || !link.tunnel); });
}

const LanLink* LanLinks::carrying(Ipv4 address) const {
  for (const LanLink& link : links)
    if (link_for({&link.own, 1}, address) != nullptr) return &link;
  return nullptr;
}

Result<LanLinks> read_lan_links() {
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0)
    return fail(std::string("this host's addresses: ") + std::strerror(errno));
  const auto by_name = links_by_name(list);
  LanLinks out;
  for (const ifaddrs* at = list; at != nullptr; at = at->ifa_next) {
    if (at->ifa_addr == nullptr || at->ifa_addr->sa_family != AF_INET) continue;
    const std::string label = at->ifa_name;
    if (label.ends_with(kFloatingSuffix)) {
      out.floating.insert(ipv4_at(at->ifa_addr));
      continue;
    }
    const auto link = by_name.find(label.substr(0, label.find(':')));
    if (link == by_name.end() || (at->ifa_flags & IFF_LOOPBACK) != 0 ||
        is_container_device(label) || label == kMeshDevice || out.links.size() >= kMaxLanAddresses)
      continue;
    LanAddress& own = out.links.emplace_back(link->second).own;
    own.address = ipv4_at(at->ifa_addr);
    own.bits = static_cast<uint8_t>(std::popcount(ipv4_at(at->ifa_netmask).value));
  }
  freeifaddrs(list);
  disable_shadowed(out.links, out.floating);
  out.router = default_router();
  return out;
}

Status assign_floating(const LanLink& link, Ipv4 address, Duration lifetime) {
  auto socket = NetlinkSocket::open(NETLINK_ROUTE);
  if (!socket) return fail(socket.error());
  const auto seconds =
      static_cast<uint32_t>(std::chrono::ceil<std::chrono::seconds>(lifetime).count());
  NetlinkBytes request = floating_request(RTM_NEWADDR, NLM_F_CREATE | NLM_F_REPLACE, link, address);
  request
      .text(IFA_LABEL,
            link.device.substr(0, IFNAMSIZ - 1 - kFloatingSuffix.size()).append(kFloatingSuffix))
      .attribute(IFA_CACHEINFO, bytes_of(ifa_cacheinfo{seconds, seconds, 0, 0}));
  if (const int error = socket->ask(std::move(request)); error != 0)
    return fail(link.device + ": " + socket->describe(error));
  return {};
}

void remove_floating(const LanLink& link, Ipv4 address) {
  // If this fails the address expires.
  if (auto socket = NetlinkSocket::open(NETLINK_ROUTE))
    (void)socket->ask(floating_request(RTM_DELADDR, 0, link, address));
}

void forward_to_old_holders(const std::vector<std::pair<Ipv4, Ipv4>>& handovers) {
  constexpr int32_t kAfterConntrack = -150;
  constexpr uint32_t kInvalidOrNew = 1 | 8;  // NF_CT_STATE_BIT
  constexpr uint8_t kTcp = IPPROTO_TCP;
  constexpr uint8_t kSyn = 2;
  constexpr uint8_t kZero = 0;
  constexpr uint8_t kLastHop = 1;
  auto socket = NftSocket::open();
  if (!socket) return;
  NftBatch batch(NFPROTO_IPV4, "kith-handover");
  batch.add_table();
  batch.delete_table();
  if (!handovers.empty()) {
    batch.add_table();
    batch.add_chain("prerouting", {"filter", NF_INET_PRE_ROUTING, kAfterConntrack});
  }
  for (const auto& [address, old_holder] : handovers) {
    batch.begin_rule("prerouting");
    batch.network_header(16, sizeof(uint32_t));
    batch.equals(big_endian(address.value));
    batch.network_header(8, 1);  // each copy has a lower TTL, which ends a loop between two hosts
    batch.differs({&kLastHop, 1});
    batch.meta(NFT_META_L4PROTO);
    batch.equals({&kTcp, 1});
    batch.transport_header(13, 1);
    batch.mask({&kSyn, 1});
    batch.equals({&kZero, 1});
    batch.connection(NFT_CT_STATE);
    batch.mask(host_order(kInvalidOrNew));
    batch.differs(host_order(0));
    batch.load(big_endian(old_holder.value));
    batch.duplicate();
    batch.drop();
    batch.end_rule();
  }
  const Bytes bytes = batch.finish();
  (void)socket->send(bytes, batch.last_sequence());
}

ArpSocket::ArpSocket(Loop& loop, OnClaim on_claim)
    : on_claim_(std::move(on_claim)),
      socket_(::socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, htons(ETH_P_ARP))) {
  if (socket_.fd() >= 0)
    watch_.emplace(loop, socket_.fd(), [this] { read(); });
  else
    fault_ = std::string("this host cannot send ARP (") + std::strerror(errno) +
             "); install the current kith.service, which allows AF_PACKET";
}

void ArpSocket::send(const LanLink& link, uint16_t operation, Ipv4 sender, Ipv4 target) const {
  ether_arp arp{
      {htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN, 4, htons(operation)}, {}, {}, {}, {}};
  std::ranges::copy(link.own.mac.bytes, arp.arp_sha);
  std::ranges::copy(big_endian(sender.value), arp.arp_spa);
  if (operation == ARPOP_REPLY) std::ranges::copy(link.own.mac.bytes, arp.arp_tha);
  std::ranges::copy(big_endian(target.value), arp.arp_tpa);
  const sockaddr_ll everyone{AF_PACKET,
                             htons(ETH_P_ARP),
                             link.index,
                             0,
                             0,
                             ETH_ALEN,
                             {0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0, 0}};
  (void)::sendto(socket_.fd(), &arp, sizeof arp, 0, reinterpret_cast<const sockaddr*>(&everyone),
                 sizeof everyone);
}

void ArpSocket::probe(const LanLink& link, Ipv4 address) const {
  send(link, ARPOP_REQUEST, {}, address);
}

void ArpSocket::announce(const LanLink& link, Ipv4 address) const {
  send(link, ARPOP_REQUEST, address, address);
  send(link, ARPOP_REPLY, address, address);
}

void ArpSocket::read() const {
  constexpr int kAtATime = 256;
  for (int i = 0; i < kAtATime; ++i) {
    ether_arp arp{};
    sockaddr_ll from{};
    socklen_t length = sizeof from;
    const ssize_t size =
        ::recvfrom(socket_.fd(), &arp, sizeof arp, 0, reinterpret_cast<sockaddr*>(&from), &length);
    if (size < 0) return;
    if (size == sizeof arp && arp.ea_hdr.ar_pro == htons(ETH_P_IP))
      on_claim_({ntohl(u32_of(arp.arp_spa))}, {std::to_array(arp.arp_sha)}, from.sll_ifindex);
  }
}

}  // namespace kith
