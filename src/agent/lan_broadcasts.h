#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "agent/host_address.h"
#include "io/udp.h"

namespace kith {

/// The sockets for announcements, one for each of this host's LANs. They are bound to broadcast
/// addresses, so they need no privilege and receive nothing that is sent to the host itself.
class LanBroadcasts {
 public:
  /// `own`: the node's address, with the gossip port.
  LanBroadcasts(Loop& loop, Endpoint own, UdpSocket::Receive on_announcement);

  /// Follows the host's addresses.
  void refresh();
  /// On the LAN of `to`, if that is one of `others`, the further addresses that are announced. Else
  /// on every LAN that the host has now, but for theirs.
  void send(const std::string& to, const std::vector<HostAddress>& others, ByteView announcement);

 private:
  [[nodiscard]] Result<UdpSocket> open(const LanSegment& lan);

  Loop& loop_;
  Endpoint own_;
  UdpSocket::Receive on_announcement_;
  std::map<LanSegment, UdpSocket> sockets_;
  std::set<LanSegment> failed_;  ///< logged already
};

}  // namespace kith
