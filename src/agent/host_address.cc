#include "agent/host_address.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/in6.h>
#include <linux/rtnetlink.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <charconv>
#include <cstring>
#include <iterator>

#include "io/address.h"
#include "io/handover.h"
#include "overlay/lan/lan_links.h"
#include "overlay/netlink/netlink_socket.h"
#include "overlay/plan/forwarding.h"

namespace kith {
namespace {

std::optional<Bytes> to_bytes(std::string_view text) {
  const std::string name(text);
  Bytes v4(4);
  if (inet_pton(AF_INET, name.c_str(), v4.data()) == 1) return v4;
  Bytes v6(16);
  if (inet_pton(AF_INET6, name.c_str(), v6.data()) == 1) return v6;
  return std::nullopt;
}

/// The source address that the kernel would pick for a far destination. Connecting a datagram
/// socket sends nothing.
std::string source_towards(const std::string& far, bool on_link = false) {
  const auto to = to_sockaddr({far, 9});
  if (!to) return {};
  const int fd = socket(to->ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return {};
  const int direct = on_link ? 1 : 0;
  setsockopt(fd, SOL_SOCKET, SO_DONTROUTE, &direct, sizeof direct);
  const int lasting = IPV6_PREFER_SRC_PUBLIC;  // not one that is another tomorrow: RFC 5014
  if (to->ss_family == AF_INET6)
    setsockopt(fd, IPPROTO_IPV6, IPV6_ADDR_PREFERENCES, &lasting, sizeof lasting);
  sockaddr_storage own{};
  socklen_t size = sizeof own;
  std::string address;
  if (connect(fd, reinterpret_cast<const sockaddr*>(&*to), sizeof *to) == 0 &&
      getsockname(fd, reinterpret_cast<sockaddr*>(&own), &size) == 0)
    address = from_sockaddr(reinterpret_cast<const sockaddr*>(&own)).host;
  close(fd);
  return address;
}

bool is_link_local(const std::string& address) {
  in6_addr v6{};
  return inet_pton(AF_INET6, address.c_str(), &v6) == 1 && IN6_IS_ADDR_LINKLOCAL(&v6);
}

bool names_ipv4(const std::string& seed) {
  const auto bytes = to_bytes(std::string_view(seed).substr(0, seed.find(':')));
  return bytes && bytes->size() == sizeof(in_addr);
}

std::string listing(const std::vector<HostAddress>& all) {
  std::string text;
  for (const HostAddress& one : all)
    text += (text.empty() ? "" : ", ") + one.address + " (" + one.interface + ")";
  return text.empty() ? "none" : text;
}

bool of_containers(const std::string& interface) {
  constexpr std::array<std::string_view, 3> kPrefixes = {"docker", "veth", kBridgePrefix};
  constexpr size_t kBridgeNameSize = 15;  // br- and 12 digits of the network's ID, unlike br-lan
  return std::ranges::any_of(kPrefixes, [&](auto one) { return interface.starts_with(one); }) ||
         (interface.starts_with("br-") && interface.size() == kBridgeNameSize);
}

bool is_private(const std::string& address) {
  constexpr std::array<std::string_view, 5> kPrivate = {
      "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"};
  return std::ranges::any_of(kPrivate,
                             [&](auto one) { return parse_network(one)->contains(address); });
}

HostAddress describe(const ifaddrs& entry, const char* text) {
  HostAddress out{entry.ifa_name, text};
  if (entry.ifa_netmask != nullptr)
    for (const uint8_t byte : to_bytes(from_sockaddr(entry.ifa_netmask).host).value_or(Bytes{}))
      out.prefix = static_cast<uint8_t>(out.prefix + std::popcount(byte));
  out.broadcasts = (entry.ifa_flags & IFF_BROADCAST) != 0;
  if (out.broadcasts && !of_containers(out.interface)) out.index = if_nametoindex(entry.ifa_name);
  return out;
}

/// Empty if the kernel does not tell.
std::vector<HostLink> host_links() {
  std::vector<HostLink> links;
  auto socket = NetlinkSocket::open(NETLINK_ROUTE);
  if (!socket) return links;
  ifinfomsg link{};
  NetlinkBytes request(RTM_GETLINK, 0);
  request.body(link);
  (void)socket->dump(request, [&](const nlmsghdr&, ByteView message) {
    if (message.size() < sizeof link) return;
    std::memcpy(&link, message.data(), sizeof link);
    const ByteView all = message.subspan(sizeof link);
    links.push_back({static_cast<uint32_t>(link.ifi_index),
                     text_of(find_attribute(all, IFLA_IFNAME)),
                     text_of(find_attribute(find_attribute(all, IFLA_LINKINFO), IFLA_INFO_KIND)),
                     u32_of(find_attribute(all, IFLA_MASTER))});
  });
  return links;
}

const HostAddress* entry_of(const std::vector<HostAddress>& all, const std::string& address) {
  const auto at = std::ranges::find(all, address, &HostAddress::address);
  return at == all.end() ? nullptr : &*at;
}

bool has_broadcasts(const HostAddress& one) {
  constexpr uint8_t kLongestPrefix = 30;  // longer ones have no broadcast address
  return one.broadcasts && !of_containers(one.interface) && is_private(one.address) &&
         (!Ipv4::parse(one.address) || one.prefix <= kLongestPrefix);
}

Result<std::string> routed_address(const std::vector<HostAddress>& all,
                                   const std::vector<std::string>& join, bool ipv4_only) {
  // What leads to the others may not lead to the world: of two networks one may be a VPN.
  for (const std::string& seed : join) {
    const std::string own =
        names_ipv4(seed) ? source_towards(seed.substr(0, seed.find(':'))) : std::string();
    if (!own.empty() && !own.starts_with("127.")) return own;
  }
  if (std::string address = default_route_address(ipv4_only); !address.empty()) return address;
  std::vector<HostAddress> outer;
  for (const HostAddress& one : all)
    if (one.interface != "lo" && !of_containers(one.interface) &&
        !(ipv4_only && one.address.find(':') != std::string::npos))
      outer.push_back(one);
  if (outer.size() > 1) std::erase_if(outer, [](const auto& one) { return one.for_guests; });
  if (outer.size() == 1) return outer.front().address;
  return fail("node.address: auto: this host has no default route, and its addresses are " +
              listing(all) + "; name one of them");
}

}  // namespace

std::string default_route_address(bool ipv4_only) {
  if (std::string address = source_towards("8.8.8.8"); !address.empty() || ipv4_only)
    return address;
  std::string address = source_towards("2001:4860:4860::8888");
  return is_link_local(address) ? std::string() : address;
}

bool HostAddress::shares_subnet_with(std::string_view other) const {
  const auto base = to_bytes(address);
  return base && Network{*base, prefix}.contains(other);
}

bool is_guest_bridge(const std::vector<HostLink>& links, uint32_t index) {
  const auto bridge = std::ranges::find(links, index, &HostLink::index);
  if (bridge == links.end() || bridge->kind != "bridge") return false;
  return std::ranges::none_of(links, [&](const HostLink& port) {
    // In a system container, the way out is a veth too, but has the name of a card.
    return port.master == index && port.kind != "tun" && port.kind != "dummy" &&
           !(port.kind == "veth" && !port.name.starts_with("e"));
  });
}

bool is_address(std::string_view text) {
  return to_bytes(text).has_value();
}

bool is_loopback(std::string_view address) {
  return parse_network("127.0.0.0/8")->contains(address) ||
         parse_network("::1/128")->contains(address);
}

bool can_bind(const std::string& address) {
  const auto at = to_sockaddr({address, 0});
  if (!at) return false;
  const BoundSocket probe(socket(at->ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  return bind(probe.fd(), reinterpret_cast<const sockaddr*>(&*at), sizeof *at) == 0 ||
         errno != EADDRNOTAVAIL;
}

bool Network::contains(std::string_view address) const {
  const auto bytes = to_bytes(address);
  if (!bytes || bytes->size() != base.size()) return false;
  for (size_t bit = 0; bit < prefix; ++bit) {
    const uint8_t mask = static_cast<uint8_t>(0x80 >> (bit % 8));
    if (((*bytes)[bit / 8] & mask) != (base[bit / 8] & mask)) return false;
  }
  return true;
}

std::optional<Network> parse_network(std::string_view text) {
  const size_t slash = text.find('/');
  if (slash == std::string_view::npos) return std::nullopt;
  const auto base = to_bytes(text.substr(0, slash));
  const std::string_view digits = text.substr(slash + 1);
  uint8_t prefix = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), prefix);
  if (!base || error != std::errc{} || end != digits.data() + digits.size() ||
      prefix > base->size() * 8)
    return std::nullopt;
  return Network{*base, prefix};
}

std::vector<HostAddress> host_addresses() {
  std::vector<HostAddress> all;
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) return all;
  for (const ifaddrs* at = list; at != nullptr; at = at->ifa_next) {
    if (at->ifa_addr == nullptr || (at->ifa_flags & IFF_UP) == 0) continue;
    const std::string_view name = at->ifa_name;
    if (name.ends_with(kFloatingSuffix) || name == kMeshDevice) continue;
    char text[INET6_ADDRSTRLEN];
    if (at->ifa_addr->sa_family == AF_INET) {
      const auto* v4 = reinterpret_cast<const sockaddr_in*>(at->ifa_addr);
      if (inet_ntop(AF_INET, &v4->sin_addr, text, sizeof text) != nullptr)
        all.push_back(describe(*at, text));
    } else if (at->ifa_addr->sa_family == AF_INET6) {
      const auto* v6 = reinterpret_cast<const sockaddr_in6*>(at->ifa_addr);
      if (IN6_IS_ADDR_LINKLOCAL(&v6->sin6_addr)) continue;
      if (inet_ntop(AF_INET6, &v6->sin6_addr, text, sizeof text) != nullptr)
        all.push_back(describe(*at, text));
    }
  }
  freeifaddrs(list);
  const std::vector<HostLink> links = host_links();
  for (HostAddress& one : all) one.for_guests = is_guest_bridge(links, one.index);
  return all;
}

std::vector<LanSegment> lan_segments(const std::vector<HostAddress>& addresses,
                                     const std::string& own) {
  std::vector<LanSegment> lans;
  const HostAddress* self = entry_of(addresses, own);
  if (is_loopback(own) || self == nullptr) return lans;
  // Bridges of guests come last, so that they displace no LAN.
  const auto announces = [&](const auto& one) {
    return !one.for_guests || one.index == self->index;
  };
  std::vector<HostAddress> ordered;
  std::ranges::copy_if(addresses, std::back_inserter(ordered), announces);
  std::ranges::remove_copy_if(addresses, std::back_inserter(ordered), announces);
  for (const HostAddress& one : ordered) {
    const auto ipv4 = Ipv4::parse(one.address);
    if (!has_broadcasts(one) || (!ipv4 && Ipv4::parse(own))) continue;
    LanSegment lan{one.interface, "ff02::1", one.index, announces(one)};
    if (ipv4) lan.broadcast = Ipv4{ipv4->value | ~Ipv4Prefix{{}, one.prefix}.mask()}.text();
    // Of two links to one IPv4 subnet, the kernel chooses one.
    const auto same = [&](const LanSegment& other) {
      return other.broadcast == lan.broadcast && (ipv4 || other.index == lan.index);
    };
    if (std::ranges::none_of(lans, same))
      lans.insert(one.address == own ? lans.begin() : lans.end(), lan);
  }
  lans.resize(std::min(lans.size(), kMaxLanSegments));
  return lans;
}

std::vector<HostAddress> other_addresses(const std::vector<HostAddress>& addresses,
                                         const std::string& own, const std::string& routed) {
  std::vector<HostAddress> others;
  const auto usable = [](const std::string& one) { return Ipv4::parse(one) && is_private(one); };
  if (!usable(own) || entry_of(addresses, own) == nullptr) return others;
  for (const HostAddress& one : addresses) {
    const bool on_lan = has_broadcasts(one) && !one.for_guests;
    const auto covers = [&](const HostAddress& other) {
      return other.broadcasts && other.shares_subnet_with(one.address);
    };
    if (usable(one.address) && (on_lan || one.address == routed) && one.address != own &&
        !(one.broadcasts && one.shares_subnet_with(own)) && std::ranges::none_of(others, covers) &&
        others.size() < kMaxLanSegments)
      others.push_back(one);
  }
  return others;
}

std::string preferred_address(const std::vector<HostAddress>& addresses, const std::string& routed,
                              bool has_seeds, const std::string& last, bool kept) {
  if (kept && last.empty()) return routed;  // as the release that did not store it has chosen
  if (const HostAddress* known = kept ? entry_of(addresses, last) : nullptr;
      known != nullptr && !of_containers(known->interface) && !known->for_guests)
    return known->shares_subnet_with(routed) ? routed : last;
  const HostAddress* chosen = entry_of(addresses, routed);
  if (has_seeds || chosen == nullptr || chosen->broadcasts) return routed;
  const std::vector<HostAddress> lans = other_addresses(addresses, routed, {});
  return lans.empty() ? routed : lans.front().address;
}

bool routes_from(const std::string& address, const std::string& peer) {
  return source_towards(peer) == address;
}

AddressEvidence address_evidence(const std::string& address, const std::vector<std::string>& join) {
  // A Docker network may overlap the subnet of the seeds, but never leads to them.
  for (const HostAddress& one : host_addresses())
    if (one.address == address && of_containers(one.interface)) return AddressEvidence::kNone;
  bool routed = default_route_address(false) == address;
  for (const std::string& seed : join) {
    if (!names_ipv4(seed)) continue;
    const std::string host = seed.substr(0, seed.find(':'));
    if (source_towards(host, true) == address) return AddressEvidence::kOnLinkWithSeed;
    routed = routed || routes_from(address, host);
  }
  return routed ? AddressEvidence::kRouted : AddressEvidence::kNone;
}

Result<std::string> choose_address(const std::string& wanted, const std::vector<std::string>& join,
                                   const std::string& last, bool kept) {
  const auto all = host_addresses();
  if (wanted == "auto") {
    auto routed =
        routed_address(all, join, names_ipv4(last) || std::ranges::any_of(join, names_ipv4));
    if (!routed) return routed;
    return preferred_address(all, *routed, !join.empty(), last, kept);
  }
  if (const auto network = parse_network(wanted)) {
    for (const HostAddress& one : all)
      if (network->contains(one.address)) return one.address;
    return fail("node.address: no address of this host is in " + wanted + "; it has " +
                listing(all));
  }
  for (const HostAddress& one : all)
    if (one.address == wanted) return wanted;
  return fail("node.address: " + wanted + " is not on this host; it has " + listing(all));
}

Result<std::string> starting_address(const std::string& wanted,
                                     const std::vector<std::string>& join, const std::string& last,
                                     bool kept) {
  auto chosen = choose_address(wanted, join, last, kept);
  if (chosen || !is_address(last)) return chosen;
  const auto network = parse_network(wanted);
  if (wanted == "auto" || wanted == last || (network && network->contains(last))) return last;
  return chosen;
}

std::string interface_with(const std::string& address) {
  for (const HostAddress& one : host_addresses())
    if (one.address == address) return one.interface;
  return {};
}

}  // namespace kith
