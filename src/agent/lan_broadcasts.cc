#include "agent/lan_broadcasts.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "agent/log.h"
#include "gossip/announcement.h"
#include "io/address.h"
#include "io/handover.h"
#include "node/node_io.h"

namespace kith {

LanBroadcasts::LanBroadcasts(Loop& loop, Endpoint own, UdpSocket::Receive on_announcement)
    : loop_(loop), own_(std::move(own)), on_announcement_(std::move(on_announcement)) {
  refresh();
}

void LanBroadcasts::refresh() {
  const std::vector<LanSegment> lans = lan_segments(host_addresses(), own_.host);
  const auto gone = [&](const LanSegment& lan) { return std::ranges::count(lans, lan) == 0; };
  std::erase_if(sockets_, [&](const auto& one) { return gone(one.first); });
  std::erase_if(failed_, gone);
  for (const LanSegment& lan : lans) {
    if (sockets_.contains(lan)) continue;
    if (auto opened = open(lan))
      sockets_.emplace(lan, std::move(*opened));
    else if (failed_.insert(lan).second && lan.announces)
      log_line(LogLevel::kWarn, "this host cannot find others on " + lan.interface + ": " +
                                    opened.error().message + "; name them in `join`");
  }
}

void LanBroadcasts::send(const std::string& to, const std::vector<HostAddress>& others,
                         ByteView announcement) {
  refresh();
  for (auto& [lan, one] : sockets_) {
    const auto there = std::ranges::find_if(others, [&at = lan.broadcast](const auto& other) {
      return other.broadcasts && other.shares_subnet_with(at);
    });
    if (lan.announces && to == (there == others.end() ? kBroadcastHost : there->address))
      one.send({lan.broadcast, own_.port}, announcement);
  }
}

Result<UdpSocket> LanBroadcasts::open(const LanSegment& lan) {
  auto address = to_sockaddr({lan.broadcast, own_.port});
  if (!address) return fail(address.error());
  if (address->ss_family == AF_INET6)
    reinterpret_cast<sockaddr_in6*>(&*address)->sin6_scope_id = lan.index;
  BoundSocket bound(socket(address->ss_family, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  const int on = 1;
  // Several agents on one host each get every announcement.
  if (bound.fd() < 0 || setsockopt(bound.fd(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
      setsockopt(bound.fd(), SOL_SOCKET, SO_BROADCAST, &on, sizeof on) != 0 ||
      bind(bound.fd(), reinterpret_cast<const sockaddr*>(&*address), sizeof *address) != 0)
    return fail(std::strerror(errno));
  return UdpSocket::adopt(loop_, bound.release(), [this](const Endpoint& from, ByteView bytes) {
    if (is_announcement(bytes)) on_announcement_(from, bytes);
  });
}

}  // namespace kith
