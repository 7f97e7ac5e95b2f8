#include "agent/host_address.h"

#include <doctest/doctest.h>

namespace kith::host_address_test {

const std::vector<HostAddress> kAddresses = {
    {"lo", "127.0.0.1", 8, false, 0},      {"virbr0", "192.168.122.1", 24, true, 6, true},
    {"eth0", "192.168.1.20", 24, true, 2}, {"wlan0", "192.168.1.21", 24, true, 3},
    {"eth0", "fd00::20", 64, true, 2},     {"eth1", "10.0.2.15", 24, true, 4},
    {"ppp0", "203.0.113.7", 32, false, 0}, {"wg0", "10.64.0.7", 32, false, 0},
    {"docker0", "172.17.0.1", 16, true, 0}};

TEST_CASE("address: a bridge is one of guests unless a port leads out of the host") {
  const auto with_port = [](const char* name, const char* kind) {
    return is_guest_bridge({{1, "any", "bridge", 0}, {2, name, kind, 1}, {3, "eth9", "", 0}}, 1);
  };
  CHECK(with_port("veth12ab", "veth"));
  CHECK(with_port("vnet0", "tun"));
  CHECK(with_port("lxdbr0-mtu", "dummy"));
  CHECK_FALSE(with_port("enp1s0", ""));
  CHECK_FALSE(with_port("bond0", "bond"));
  CHECK_FALSE(with_port("lan.10", "vlan"));
  CHECK_FALSE(with_port("eth0", "veth"));
  CHECK(is_guest_bridge({{1, "virbr0", "bridge", 0}}, 1));
  CHECK_FALSE(is_guest_bridge({{1, "eth0", "", 0}}, 1));
}

TEST_CASE("address: a bridge of guests gets announcements only if it has the node's address") {
  const auto announced = [](const std::string& own) {
    std::string text;
    for (const LanSegment& lan : lan_segments(kAddresses, own))
      text += lan.announces ? lan.interface + " " : "(" + lan.interface + ") ";
    return text;
  };
  CHECK(announced("192.168.1.20") == "eth0 eth1 (virbr0) ");
  CHECK(announced("192.168.122.1") == "virbr0 eth0 eth1 ");
}

TEST_CASE("address: a host may be reached on each other LAN, and through its default route") {
  const auto others = [](const std::string& own, const std::string& routed) {
    std::string text;
    for (const HostAddress& one : other_addresses(kAddresses, own, routed))
      text += one.address + " ";
    return text;
  };
  CHECK(others("10.0.2.15", "10.0.2.15") == "192.168.1.20 ");
  CHECK(others("192.168.1.20", "10.64.0.7") == "10.0.2.15 10.64.0.7 ");
  CHECK(others("192.168.1.20", "203.0.113.7") == "10.0.2.15 ");
  for (const char* own : {"203.0.113.7", "127.0.0.1", "fd00::20", "192.168.1.99"})
    CHECK(others(own, "10.0.2.15").empty());
}

TEST_CASE("address: without seeds a LAN takes precedence over a VPN, but not over a public link") {
  CHECK(preferred_address(kAddresses, "10.64.0.7", false, "", false) == "192.168.1.20");
  CHECK(preferred_address(kAddresses, "10.64.0.7", true, "", false) == "10.64.0.7");
  CHECK(preferred_address(kAddresses, "203.0.113.7", false, "", false) == "203.0.113.7");
  CHECK(preferred_address(kAddresses, "10.0.2.15", false, "192.168.1.20", false) == "10.0.2.15");
}

TEST_CASE("address: a kept one yields only to another of its subnet, or when it is gone") {
  const auto after = [](const std::string& last, const std::string& routed) {
    return preferred_address(kAddresses, routed, false, last, true);
  };
  CHECK(after("10.64.0.7", "10.64.0.7") == "10.64.0.7");
  CHECK(after("", "10.64.0.7") == "10.64.0.7");
  CHECK(after("192.168.1.20", "10.0.2.15") == "192.168.1.20");
  CHECK(after("192.168.1.21", "192.168.1.20") == "192.168.1.20");
  CHECK(after("192.168.7.7", "10.0.2.15") == "10.0.2.15");
  CHECK(after("192.168.122.1", "192.168.1.20") == "192.168.1.20");
}

}  // namespace kith::host_address_test
