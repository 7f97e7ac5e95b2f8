#pragma once

// The TCP sockets of one network namespace: sock_diag(7). `diag` is a NETLINK_SOCK_DIAG socket.

#include <linux/inet_diag.h>

#include <map>

#include "overlay/netlink/netlink_socket.h"
#include "overlay/reset/tcp_ends.h"

namespace kith {

/// Each with the request that names exactly that socket.
using TcpSockets = std::map<TcpEnds, inet_diag_req_v2>;

/// Those that still expect data from an IPv4 peer, IPv6 sockets with mapped addresses included.
[[nodiscard]] Result<TcpSockets> waiting_sockets(NetlinkSocket& diag);

/// Fails the socket with ECONNABORTED. False on a kernel without CONFIG_INET_DIAG_DESTROY.
bool abort_socket(NetlinkSocket& diag, const inet_diag_req_v2& socket);

}  // namespace kith
