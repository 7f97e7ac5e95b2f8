#include "overlay/plan/mesh_paths.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <set>

namespace kith::test {
namespace {

using namespace std::chrono_literals;

NodeId mesh_node(uint8_t number) {
  return {{number}};
}

const NodeId kSelf = mesh_node(2);
const NodeId kFar = mesh_node(3);
const NodeId kFirstRelay = mesh_node(4);
const NodeId kSecondRelay = mesh_node(5);
const Endpoint kStale{"203.0.113.1", 7121};
const Endpoint kRight{"203.0.113.2", 7121};

/// One host's paths, and a device whose peers answer if their endpoint is right.
struct Tunnels {
  MeshPaths paths{kSelf, Rng(1)};
  Instant now;
  std::vector<MeshPeer> peers = {{kFar, {3}, {kRight}, true, true, {}, {kFirstRelay, kSecondRelay}},
                                 {kFirstRelay, {4}, {kRight}, true, true},
                                 {kSecondRelay, {5}, {kRight}, true, true}};
  std::vector<WireguardPeer> device;
  std::set<WireguardKey> unreachable;
  std::set<WireguardKey> not_forwarding;
  unsigned resets = 0;
  unsigned relay_changes = 0;

  void apply() {
    paths.observe(device, now);
    for (const WireguardChange& change : wireguard_changes(device, paths.wanted(), true)) {
      const auto is_it = [&](const WireguardPeer& one) { return one.key == change.key; };
      if (change.remove) {
        resets += static_cast<unsigned>(std::erase_if(device, is_it));
        continue;
      }
      for (WireguardPeer& other : device)
        for (const Ipv4 address : change.addresses) other.addresses.erase(address);
      if (std::ranges::none_of(device, is_it)) device.push_back({change.key});
      WireguardPeer& peer = *std::ranges::find_if(device, is_it);
      if (change.replace_addresses) peer.addresses.clear();
      peer.addresses.insert(change.addresses.begin(), change.addresses.end());
      if (!change.endpoint.none()) peer.endpoint = change.endpoint;
      peer.keepalive = change.keepalive.value_or(peer.keepalive);
    }
    paths.resets_taken();
  }

  void run(Duration time) {
    paths.set_peers(peers, now);
    for (const Instant end = now + time; now < end; now += 50ms) {
      const NodeId before = far().relay;
      apply();
      for (const MeshPaths::Ping& ping : paths.advance(now))
        for (WireguardPeer& peer : device) {
          const bool relayed = (ping.to.value & 1) == 0;
          if (!peer.addresses.contains(ping.to) || peer.endpoint != kRight ||
              unreachable.contains(peer.key) || (relayed && not_forwarding.contains(peer.key)))
            continue;
          peer.received += 100;
          paths.answered(ping.to, relayed ? 80ms : 40ms, now);
        }
      relay_changes += far().relay != before ? 1 : 0;
    }
  }
  [[nodiscard]] MeshLink far() const { return paths.links().at(peers.front().node); }
};

}  // namespace

TEST_CASE_FIXTURE(Tunnels, "mesh paths: a working tunnel is left alone") {
  run(120s);
  CHECK(far() == MeshLink{true, true, true, {}, kRight});
  CHECK(paths.round_trip(kFar) == 40ms);
  CHECK(resets + relay_changes == 0);
  CHECK(wireguard_changes(device, paths.wanted(), true).empty());
  CHECK(device.front().keepalive == MeshPaths::kKeepaliveSeconds);
}

TEST_CASE_FIXTURE(Tunnels, "mesh paths: a peer on the LAN is pinged rarely, but at once on news") {
  peers = {{kFar, {3}, {kRight}, false, true}};
  run(61s);
  CHECK(device.front().received == 700);
  device.clear();
  run(500ms);
  CHECK(device.front().received != 0);
  unreachable = {{3}};
  peers.front().present = false;
  run(2500ms);
  CHECK_FALSE(far().up);
}

TEST_CASE_FIXTURE(Tunnels, "mesh paths: a stalled agent takes no tunnel for down") {
  run(5s);
  now += 60s;
  run(5s);
  CHECK(resets + relay_changes == 0);
}

TEST_CASE_FIXTURE(Tunnels, "mesh paths: endpoints are tried in turn") {
  peers.front().endpoints = {kStale, kRight};
  peers.front().relays.clear();
  run(5s);
  CHECK(far() == MeshLink{true, true, true, {}, kRight});
}

TEST_CASE_FIXTURE(Tunnels,
                  "mesh paths: a relay stands in, another for it, until the direct path works") {
  run(5s);
  unreachable = {{3}};
  run(4s);
  CHECK(far() == MeshLink{true, true, false, kFirstRelay, kRight});
  CHECK(paths.round_trip(kFar) == 80ms);
  unreachable.insert({4});
  run(4s);
  CHECK(far().relay == kSecondRelay);
  CHECK(far().up);
  unreachable = {{3}};
  run(60s);
  CHECK(far().relay == kSecondRelay);
  unreachable.clear();
  run(4s);
  CHECK(far() == MeshLink{true, true, true, {}, kRight});
  CHECK(relay_changes == 3);
}

TEST_CASE_FIXTURE(Tunnels, "mesh paths: a relay that does not forward is passed over") {
  unreachable = {{3}};
  not_forwarding = {{4}};
  run(12s);
  CHECK(far().relay == kSecondRelay);
  CHECK(far().up);
}

TEST_CASE_FIXTURE(Tunnels,
                  "mesh paths: a direct path that keeps failing has to prove itself longer") {
  for (int round = 0; round < 30; ++round) {
    unreachable = {{3}};
    run(5s);
    unreachable.clear();
    run(5s);
  }
  CHECK(relay_changes <= 7);
  CHECK(far().up);
}

TEST_CASE_FIXTURE(Tunnels, "mesh paths: the relay stays while the peer's agent cannot follow") {
  unreachable = {{3}};
  run(5s);
  unreachable.clear();
  peers.front().present = false;
  run(30s);
  CHECK(far().relay == kFirstRelay);
}

TEST_CASE_FIXTURE(Tunnels,
                  "mesh paths: the host with the higher id follows, and neighbours never relay") {
  unreachable = {{3}};
  SUBCASE("follows") {
    peers.front().node = mesh_node(1);
    run(10s);
    CHECK(far().relay.none());
    peers.front().relay = kSecondRelay;
    run(1s);
    CHECK(far().relay == kSecondRelay);
  }
  SUBCASE("neighbours") {
    peers.front().apart = false;
    run(10s);
    CHECK(far() == MeshLink{true});
  }
}

TEST_CASE_FIXTURE(Tunnels, "mesh paths: the host that follows leaves a dead relay by itself") {
  peers.front().node = mesh_node(1);
  peers.front().relay = kFirstRelay;
  run(10s);
  CHECK(far().relay == kFirstRelay);
  unreachable = {{4}};
  run(4s);
  CHECK(far() == MeshLink{true, true, true, {}, kRight});
  run(60s);  // the peer's record still names the relay
  CHECK(relay_changes == 1);
  unreachable = {{3}};
  run(10s);
  CHECK(far().relay == kFirstRelay);
  CHECK(far().up);
}

TEST_CASE_FIXTURE(Tunnels,
                  "mesh paths: a removed host loses its peer and its address at the relay") {
  unreachable = {{3}};
  run(5s);
  peers.erase(peers.begin());
  paths.set_peers(peers, now);
  CHECK(wireguard_changes(device, paths.wanted(), false).empty());
  apply();
  REQUIRE(device.size() == 2);
  for (const WireguardPeer& peer : device) CHECK(peer.addresses.size() == 2);
}

TEST_CASE("wireguard changes: a peer is not reset if something has arrived from it meanwhile") {
  const WireguardPeer wanted{{1}, kRight, {mesh_address(kFar)}, 0, 100, true};
  WireguardPeer there{{1}, kStale, wanted.addresses, 0, 100};
  const auto changes = wireguard_changes({there}, {wanted}, true);
  REQUIRE(changes.size() == 2);
  CHECK(changes[0].remove);
  CHECK(changes[1].endpoint == kRight);
  there.received = 248;
  CHECK(wireguard_changes({there}, {wanted}, true).empty());
}

}  // namespace kith::test
