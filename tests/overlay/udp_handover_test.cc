#include "overlay/nat/udp_handover.h"

#include <doctest/doctest.h>

namespace kith::udp_handover_test {
namespace {

using Ports = std::set<PortKey>;
constexpr PortKey kVpn{PortProtocol::kUdp, 51820};
constexpr HostListener kOnVpn{PortProtocol::kUdp, 51820};
constexpr Instant kStart;

TEST_CASE("udp handover: a port is released when its rule goes, or a program keeps it") {
  Ruleset before;
  before.ports = {{kVpn, {}}, {{PortProtocol::kTcp, 80}, {}}};
  CHECK(released_udp_ports(before, before).empty());
  CHECK(released_udp_ports(before, {}) == Ports{kVpn});
  Ruleset occupied = before;
  occupied.occupied = {{kOnVpn, kVpn}};
  CHECK(released_udp_ports(before, occupied) == Ports{kVpn});
  CHECK(released_udp_ports(occupied, occupied).empty());
  CHECK(released_udp_ports({}, occupied).empty());
}

TEST_CASE("udp handover: each new listener is reported at growing intervals, and then no more") {
  UdpHandovers handovers;
  handovers.watch({PortProtocol::kUdp, 51800, 100}, kStart);
  const std::map<HostListener, uint32_t> others = {{{PortProtocol::kTcp, 51820}, 0},
                                                   {{PortProtocol::kUdp, 51900}, 0}};
  auto with = others;
  with[kOnVpn] = with[{PortProtocol::kUdp, 51820, {}, Ipv6Bytes{}}] = 0;
  for (int owner = 0; owner < 2; ++owner) {
    for (int i = 0; i < 3; ++i) CHECK(handovers.poll(others, kStart).empty());
    for (int i = 1; i < 70; ++i)
      CHECK(handovers.poll(with, kStart) ==
            (i == 2 || i == 4 || i == 8 || i == 16 ? Ports{kVpn} : Ports{}));
  }
}

TEST_CASE("udp handover: a port is watched until it has had no listener for an hour") {
  UdpHandovers handovers;
  handovers.watch(kVpn, kStart);
  (void)handovers.poll({{kOnVpn, 0}}, kStart + UdpHandovers::kPatience);
  (void)handovers.poll({}, kStart + 2 * UdpHandovers::kPatience - Duration(1));
  CHECK_FALSE(handovers.empty());
  (void)handovers.poll({}, kStart + 2 * UdpHandovers::kPatience);
  CHECK(handovers.empty());
}

}  // namespace
}  // namespace kith::udp_handover_test
