#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "base/bytes.h"
#include "base/ipv4.h"
#include "base/result.h"
#include "overlay/plan/nft_ruleset.h"
#include "overlay/reset/tcp_ends.h"

namespace kith {

/// What is sent on from now on, and was not before.
struct NewlyLed {
  std::set<Ipv4> addresses;
  std::set<PortKey> ports;
  /// Of Ruleset::relay_targets, those that were removed. Their bridges may still serve other ports.
  std::set<PortKey> unrelayed = {};
  std::set<PortKey> released = {};  ///< see released_udp_ports
  std::set<PortKey> bound = {};     ///< see UdpHandovers::poll
  [[nodiscard]] bool empty() const {
    return addresses.empty() && ports.empty() && unrelayed.empty() && released.empty() &&
           bound.empty();
  }
};

/// Raises the time for which the kernel translates a connection that one side has closed, from a
/// minute to an hour. A reply that came later would be lost.
void keep_half_closed_connections();

/// Has the kernel forget which replica it sent connections to, where that replica is one of `gone`
/// and the choice can be made anew: all UDP, and TCP and SCTP that was never answered. The next
/// packet then finds another. Answered connections stay: they may be ending in peace. Likewise that
/// it sent to no replica what goes to one now, and what nobody answered: of UDP that never pauses,
/// the kernel asks the rules only once. Answered UDP of `rules.doubted` stays, too. A UDP port of
/// this host that has changed its owner keeps only the flows that go where `rules` would send them.
/// How many were forgotten.
[[nodiscard]] Result<size_t> forget_connections(const std::set<Ipv4>& gone,
                                                const NewlyLed& led = {},
                                                const Ruleset& rules = {});

struct TrackedTcp {
  TranslatedTcp ends;
  Bytes entry;  ///< as the kernel listed it
};

/// The TCP connections whose client still expects data from one of `backends`.
[[nodiscard]] Result<std::vector<TrackedTcp>> tracked_connections_to(
    const std::set<Ipv4>& backends);
[[nodiscard]] Status forget_tracked(const std::vector<TrackedTcp>& connections);

}  // namespace kith
