#include "overlay/reset/tcp_sockets.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include <linux/sock_diag.h>

#include <cstring>

namespace kith {

Result<TcpSockets> waiting_sockets(NetlinkSocket& diag) {
  constexpr uint32_t kWaiting = 1U << TCP_ESTABLISHED | 1U << TCP_FIN_WAIT1 | 1U << TCP_FIN_WAIT2;
  TcpSockets out;
  for (const uint8_t family : {uint8_t{AF_INET}, uint8_t{AF_INET6}}) {
    NetlinkBytes request(SOCK_DIAG_BY_FAMILY, 0);
    request.body(inet_diag_req_v2{family, IPPROTO_TCP, 0, 0, kWaiting, {}});
    const Status listed = diag.scan(std::move(request), [&](const nlmsghdr&, ByteView bytes) {
      inet_diag_msg one{};
      if (bytes.size() < sizeof one) return;
      std::memcpy(&one, bytes.data(), sizeof one);
      const auto& peer = one.id.idiag_dst;
      const bool mapped = peer[0] == 0 && peer[1] == 0 && peer[2] == htonl(0xffff);
      if (family == AF_INET6 && !mapped) return;
      const size_t word = family == AF_INET ? 0 : 3;
      const TcpEnds ends{{ntohl(one.id.idiag_src[word])},
                         {ntohl(peer[word])},
                         ntohs(one.id.idiag_sport),
                         ntohs(one.id.idiag_dport)};
      out[ends] = {family, IPPROTO_TCP, 0, 0, kWaiting, one.id};
    });
    if (!listed && family == AF_INET)
      return fail("cannot list TCP sockets, which needs the kernel module tcp_diag: " +
                  listed.error().message);
  }
  return out;
}

bool abort_socket(NetlinkSocket& diag, const inet_diag_req_v2& socket) {
  NetlinkBytes request(SOCK_DESTROY, 0);
  request.body(socket);
  return diag.ask(std::move(request)) == 0;
}

}  // namespace kith
