#include "overlay/netlink/host_listeners.h"

#include <ifaddrs.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <linux/inet_diag.h>
#include <linux/sock_diag.h>

#include <charconv>
#include <cstring>
#include <fstream>
#include <sstream>
#include <string>

#include "overlay/netlink/netlink_socket.h"

namespace kith {
namespace {

void read_listener(PortProtocol protocol, ByteView message, ListenerOwners& out) {
  inet_diag_msg found{};
  if (message.size() < sizeof found) return;
  std::memcpy(&found, message.data(), sizeof found);
  const uint16_t port = ntohs(found.id.idiag_sport);
  in6_addr address{};
  std::memcpy(&address, found.id.idiag_src, sizeof address);
  if (found.idiag_family == AF_INET || IN6_IS_ADDR_V4MAPPED(&address)) {
    const Ipv4 bound{ntohl(found.id.idiag_src[found.idiag_family == AF_INET ? 0 : 3])};
    out.emplace(HostListener{protocol, port, bound}, found.idiag_uid);
    return;
  }
  out.emplace(HostListener{protocol, port, {}, std::to_array(address.s6_addr)}, found.idiag_uid);
  const ByteView only_ipv6 = find_attribute(message.subspan(sizeof found), INET_DIAG_SKV6ONLY);
  if (IN6_IS_ADDR_UNSPECIFIED(&address) && (only_ipv6.empty() || only_ipv6[0] == 0))
    out.emplace(HostListener{protocol, port}, found.idiag_uid);
}

/// For kernels without the module udp_diag or tcp_diag. It is slower, and takes every wildcard IPv6
/// socket for one of both families.
bool read_proc_listeners(PortProtocol protocol, uint8_t family, ListenerOwners& out) {
  const bool tcp = protocol == PortProtocol::kTcp;
  std::ifstream file(std::string("/proc/thread-self/net/") + (tcp ? "tcp" : "udp") +
                     (family == AF_INET ? "" : "6"));
  std::string slot, local, remote, state, rest;
  while (std::getline(file >> slot >> local >> remote >> state, rest)) {
    constexpr size_t kDigits = 8;  // of each word of the address, which is in the host's byte order
    const size_t words = family == AF_INET ? 1 : 4;
    if (state != (tcp ? "0A" : "07") || local.find(':') != words * kDigits) continue;
    inet_diag_msg found{};
    found.idiag_family = family;
    std::string skipped;
    std::istringstream(rest) >> skipped >> skipped >> skipped >> found.idiag_uid;
    const char* at = local.data();
    for (size_t i = 0; i < words; ++i, at += kDigits)
      std::from_chars(at, at + kDigits, found.id.idiag_src[i], 16);
    uint16_t port = 0;
    std::from_chars(at + 1, local.data() + local.size(), port, 16);
    found.id.idiag_sport = htons(port);
    read_listener(protocol, bytes_of(found), out);
  }
  return file.is_open();
}

}  // namespace

Result<ListenerOwners> host_listeners() {
  constexpr uint32_t kUnconnected = 1U << 7;  // TCP_CLOSE
  constexpr uint32_t kListening = 1U << 10;   // TCP_LISTEN
  auto socket = NetlinkSocket::open(NETLINK_SOCK_DIAG);
  if (!socket) return fail(socket.error());
  ListenerOwners out;
  for (const PortProtocol protocol : {PortProtocol::kTcp, PortProtocol::kUdp})
    for (const uint8_t family : {uint8_t{AF_INET}, uint8_t{AF_INET6}}) {
      inet_diag_req_v2 which{};
      which.sdiag_family = family;
      which.sdiag_protocol = static_cast<uint8_t>(protocol);
      which.idiag_states = protocol == PortProtocol::kTcp ? kListening : kUnconnected;
      NetlinkBytes request(SOCK_DIAG_BY_FAMILY, 0);
      request.body(which);
      const Status listed = socket->dump(request, [&](const nlmsghdr&, ByteView message) {
        read_listener(protocol, message, out);
      });
      if (!listed && !read_proc_listeners(protocol, family, out) && family == AF_INET)
        return fail(listed.error());
    }
  return out;
}

bool host_has_address(const HostListener& listener) {
  ifaddrs* all = nullptr;
  if (listener.address.value >> 24 == IN_LOOPBACKNET || getifaddrs(&all) != 0) return true;
  bool found = false;
  for (const ifaddrs* one = all; one != nullptr && !found; one = one->ifa_next) {
    const sockaddr* at = one->ifa_addr;
    if (at != nullptr && at->sa_family == AF_INET)
      found = ntohl(reinterpret_cast<const sockaddr_in*>(at)->sin_addr.s_addr) ==
              listener.address.value;
    else if (at != nullptr && at->sa_family == AF_INET6)
      found = std::to_array(reinterpret_cast<const sockaddr_in6*>(at)->sin6_addr.s6_addr) ==
              listener.address6;
  }
  freeifaddrs(all);
  return found;
}

}  // namespace kith
