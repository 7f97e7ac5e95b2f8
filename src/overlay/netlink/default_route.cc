#include "overlay/netlink/default_route.h"

#include <sys/socket.h>

#include <linux/rtnetlink.h>

#include <cstring>

#include "overlay/netlink/netlink_socket.h"

namespace kith {

bool has_default_route() {
  auto socket = NetlinkSocket::open(NETLINK_ROUTE);
  if (!socket) return true;
  rtmsg route{};
  route.rtm_family = AF_INET;
  NetlinkBytes request(RTM_GETROUTE, 0);
  request.body(route);
  bool found = false;
  const Status listed = socket->dump(request, [&](const nlmsghdr&, ByteView message) {
    if (message.size() < sizeof route) return;
    std::memcpy(&route, message.data(), sizeof route);
    found = found || (route.rtm_dst_len <= 1 && route.rtm_type == RTN_UNICAST);
  });
  return found || !listed;
}

}  // namespace kith
