#include "overlay/netlink/default_route.h"

#include <arpa/inet.h>
#include <sys/socket.h>

#include <linux/rtnetlink.h>

#include <cstring>
#include <functional>

#include "overlay/netlink/netlink_socket.h"

namespace kith {
namespace {

Status each_route(const std::function<void(const rtmsg&, ByteView attributes)>& visit) {
  auto socket = NetlinkSocket::open(NETLINK_ROUTE);
  if (!socket) return fail(socket.error());
  rtmsg route{};
  route.rtm_family = AF_INET;
  NetlinkBytes request(RTM_GETROUTE, 0);
  request.body(route);
  return socket->dump(request, [&](const nlmsghdr&, ByteView message) {
    if (message.size() < sizeof route) return;
    std::memcpy(&route, message.data(), sizeof route);
    visit(route, message.subspan(sizeof route));
  });
}

}  // namespace

Ipv4 default_router() {
  Ipv4 best;
  uint32_t lowest = UINT32_MAX;
  (void)each_route([&](const rtmsg& route, ByteView attributes) {
    if (route.rtm_dst_len != 0 || route.rtm_table != RT_TABLE_MAIN) return;
    const Ipv4 gateway{ntohl(u32_of(find_attribute(attributes, RTA_GATEWAY)))};
    const uint32_t metric = u32_of(find_attribute(attributes, RTA_PRIORITY));
    if (gateway.none() || metric >= lowest) return;
    best = gateway;
    lowest = metric;
  });
  return best;
}

bool has_default_route() {
  bool found = false;
  const Status listed = each_route([&](const rtmsg& route, ByteView) {
    found = found || (route.rtm_dst_len <= 1 && route.rtm_type == RTN_UNICAST);
  });
  return found || !listed;
}

}  // namespace kith
