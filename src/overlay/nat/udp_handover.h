#pragma once

#include <map>
#include <set>

#include "base/instant.h"
#include "overlay/plan/nft_ruleset.h"

namespace kith {

// The kernel consults NAT rules only for the first packet of a flow, and a UDP client that never
// pauses has one flow for ever. So a UDP port that changes its owner needs its flows deleted.

/// The UDP ports that `before` translates, and that `after` has released or left to a program.
[[nodiscard]] std::set<PortKey> released_udp_ports(const Ruleset& before, const Ruleset& after);

/// UDP ports that Docker or a program may be about to serve. Swarm deletes no flow when it
/// publishes an ingress port, nor does Docker 20.10 for a container's port. Both bind the port on
/// the host once their rule exists, which tells when to do it for them.
class UdpHandovers {
 public:
  static constexpr size_t kMaxPorts = 1024;
  /// For a listener. An image may have to be pulled first.
  static constexpr Duration kPatience = std::chrono::hours(1);

  /// Ignored beyond kMaxPorts.
  void watch(const PortKey& port, Instant now);
  /// Call once a second. Gives the ports whose new listener is in its poll 2, 4, 8 or 16:
  /// Swarm binds a port before its load balancer is ready, and a flow begun meanwhile stays broken.
  [[nodiscard]] std::set<PortKey> poll(const std::map<HostListener, uint32_t>& listeners,
                                       Instant now);
  [[nodiscard]] bool empty() const { return ports_.empty(); }

 private:
  struct Watched {
    Instant until;
    std::map<uint16_t, unsigned> polls = {};  ///< in a row with a listener, by port
  };
  std::map<PortKey, Watched> ports_;
};

}  // namespace kith
