#pragma once

#include <compare>
#include <cstdint>

#include "base/ipv4.h"

namespace kith {

/// A TCP connection, seen from the end that is still there. Ports are in host byte order.
struct TcpEnds {
  Ipv4 own;
  Ipv4 peer;
  uint16_t own_port = 0;
  uint16_t peer_port = 0;
  auto operator<=>(const TcpEnds&) const = default;
};

/// One connection on both sides of this host's address translation.
struct TranslatedTcp {
  TcpEnds client;   ///< `peer` is what the client connected to, such as a virtual IP
  TcpEnds backend;  ///< `peer` is where this host sent it
};

}  // namespace kith
