// Hosts without seeds find each other by announcements on the LAN.

#include "node/peers/lan_discovery.h"
#include "scenario.h"

namespace kith::sim::discovery_test {

/// Hosts with the file of `kith init`. `sent` has every announcement, with its sender.
struct Lan {
  Lan(uint64_t seed, size_t hosts) : world(seed) {
    for (size_t i = 0; i < hosts; ++i) {
      SimHost& host = world.host(world.add_host());
      host.seeds.clear();
      host.discovery = true;
    }
    world.net().tap = [this](size_t from, const Endpoint& to, const Bytes& bytes) {
      if (to.host == kBroadcastHost) sent.emplace_back(from, bytes);
    };
  }

  void wait_whole(Duration limit) {
    within(world, limit, "one cluster", [&] {
      return world.converged() && std::ranges::all_of(world.live(), [&](size_t i) {
               return world.host(i).node().catalog().roster().size() >= world.live().size();
             });
    });
  }

  void form() {
    world.start_all();
    wait_whole(5s);
    world.run_for(1s);
  }

  /// Every host boots without its agent. It has the old address of the next host, but for the last.
  void blackout() {
    for (size_t i = 0; i < world.size(); ++i) {
      world.host(i).crash();
      world.net().renumber(i, Network::address(i + 1 < world.size() ? i + 1 : 100));
      world.host(i).boot();
    }
  }

  /// The same, with addresses that nobody had.
  void move_house() {
    blackout();
    for (size_t i = 0; i < world.size(); ++i) world.net().renumber(i, Network::address(200 + i));
  }

  [[nodiscard]] size_t members(size_t host) const {
    return world.host(host).node().membership().present_count();
  }

  World world;
  std::vector<std::pair<size_t, Bytes>> sent;
};

ClusterKey key(uint8_t filler) {
  ClusterKey out;
  out.secret.fill(filler);
  return out;
}

TEST_CASE("sim: discovery: hosts without seeds form a cluster, which then announces nothing") {
  Lan lan(1, 4);
  lan.form();
  lan.sent.clear();
  lan.world.run_for(2 * LanDiscovery::kLongestPause);
  CHECK(lan.sent.empty());

  lan.world.host(3).crash();
  lan.world.run_for(120s);
  const auto count = std::ranges::count(lan.sent, 0U, [](const auto& one) { return one.first; });
  CHECK(count >= 9);
  CHECK(count <= 12);
  REQUIRE(lan.world.ask(0, RemoveNode{lan.world.host(3).id()}).result);
  lan.world.run_for(2s);
  lan.sent.clear();
  lan.world.run_for(LanDiscovery::kLongestPause + 1s);
  CHECK(lan.sent.empty());
  sound(lan.world);
}

TEST_CASE("sim: discovery: a new host syncs with the cluster before it acts") {
  Lan lan(2, 3);
  lan.world.start(0);
  lan.world.start(1);
  lan.wait_whole(5s);
  REQUIRE(lan.world.create(0, "web", 2).result);
  lan.world.start(2);
  within(lan.world, 3s, "it is in sync", [&] { return lan.world.host(2).node().synced(); });
  CHECK(lan.world.host(2).node().catalog().services().contains("web"));
  sound(lan.world);
}

TEST_CASE("sim: discovery: the cluster is whole again after all hosts got new addresses") {
  Lan lan(3, 3);
  lan.form();
  REQUIRE(lan.world.create(0, "web", 3).result);
  within(lan.world, 5s, "web runs", [&] { return lan.world.runs_exactly("web", 3); });
  SUBCASE("addresses that other members had") {
    lan.blackout();
  }
  SUBCASE("a clock at 1970, and a lossy link") {
    lan.move_house();
    lan.world.host(1).clocks().wall_offset_ms -= lan.world.host(1).now().wall.ms;
    lan.world.net().set_loss(10);
  }
  SUBCASE("the switch boots last") {
    lan.move_house();
    for (size_t i = 0; i < 3; ++i) lan.world.net().isolate(i, 3);
    lan.world.start_all();
    lan.world.run_for(70s);
    lan.world.net().heal_all();
  }
  lan.world.start_all();
  lan.wait_whole(LanDiscovery::kLongestPause + 10s);
  within(lan.world, 30s, "web runs", [&] { return lan.world.runs_exactly("web", 3); });
  sound(lan.world);
}

TEST_CASE("sim: discovery: a host that has it off neither announces nor answers") {
  Lan lan(4, 2);
  lan.form();
  lan.move_house();
  lan.world.host(1).discovery = false;
  lan.sent.clear();
  lan.world.start_all();
  lan.world.run_for(20s);
  CHECK(lan.members(0) == 1);
  CHECK(lan.members(1) == 1);
  REQUIRE_FALSE(lan.sent.empty());
  CHECK(std::ranges::all_of(lan.sent, [](const auto& one) { return one.first == 0; }));
}

TEST_CASE("sim: discovery: a host that missed a rotation is found, and gets the new key") {
  Lan lan(5, 3);
  lan.form();
  lan.world.host(2).crash();
  lan.world.run_for(5s);
  REQUIRE(lan.world.ask(0, KeyEdit{KeyEdit::kRotate, 0, key(7), {}, false}).result);
  lan.world.run_for(3s);
  REQUIRE(lan.world.host(1).node().keys().ring().primary() == key(7));
  ClusterKey configured = lan.world.key();
  SUBCASE("the others still have its key") {}
  SUBCASE("they have removed its key, and its file has the new one") {
    REQUIRE(lan.world.ask(0, KeyEdit{KeyEdit::kRemove, configured.id(), {}, {}, true}).result);
    lan.world.run_for(2s);
    configured = key(7);
  }
  lan.move_house();
  lan.world.host(2).start_agent(configured);
  lan.world.start_all();
  lan.wait_whole(15s);
  CHECK(lan.world.host(2).node().keys().ring().primary() == key(7));
}

TEST_CASE("sim: discovery: sides that each rotated the key meet under the old one") {
  Lan lan(6, 2);
  lan.form();
  lan.world.net().cut(0, 1);
  lan.world.run_for(5s);
  for (size_t host = 0; host < 2; ++host)
    REQUIRE(lan.world.ask(host, KeyEdit{KeyEdit::kRotate, 0, key(host == 0 ? 7 : 8), {}, false})
                .result);
  lan.world.run_for(2s);
  const auto primary = [&](size_t i) { return lan.world.host(i).node().keys().ring().primary(); };
  REQUIRE(primary(0) == key(7));
  REQUIRE(primary(1) == key(8));
  lan.move_house();
  lan.world.net().heal_all();
  lan.world.start_all();
  lan.wait_whole(15s);
  CHECK(primary(0) == primary(1));
}

TEST_CASE("sim: discovery: a removed host is told to stop, and a banned one gets no stream") {
  Lan lan(7, 3);
  lan.form();
  const NodeId gone = lan.world.host(2).id();
  lan.world.host(2).crash();
  lan.world.run_for(5s);
  bool banned = false;
  SUBCASE("removed") {
    REQUIRE(lan.world.ask(0, RemoveNode{gone}).result);
  }
  SUBCASE("banned") {
    banned = true;
    lan.world.host(1).crash();  // so that the old key stays on the ring
    REQUIRE(lan.world.ask(0, KeyEdit{KeyEdit::kBan, 0, key(7), gone, false}).result);
  }
  lan.world.run_for(3s);
  lan.move_house();
  lan.world.start(0);
  lan.world.run_for(5s);
  const uint64_t accepted = lan.world.host(2).streams_accepted();
  lan.world.start(2);
  lan.world.run_for(20s);
  CHECK_FALSE(lan.world.host(0).node().membership().known(gone));
  CHECK(lan.world.host(2).agent_up() == banned);
  CHECK((lan.world.host(2).streams_accepted() == accepted) == banned);
}

TEST_CASE("sim: discovery: a cluster of the same name with another key gets no reply") {
  Lan lan(8, 3);
  lan.world.start(0);
  lan.world.start(1);
  lan.wait_whole(5s);
  size_t replies = 0;
  lan.world.net().tap = [&](size_t, const Endpoint& to, const Bytes&) {
    replies += to == Network::address(2) ? 1 : 0;
  };
  lan.world.host(2).start_agent(key(9));
  lan.world.run_for(20s);
  CHECK(replies + lan.world.host(2).streams_accepted() == 0);
  CHECK(lan.members(0) == 2);
  CHECK(lan.members(2) == 1);
  const StatusReport status = lan.world.host(0).node().status(lan.world.host(0).now());
  CHECK(status.counters.at("datagrams_unknown_key") + status.counters.at("datagrams_malformed") ==
        0);
}

TEST_CASE("sim: discovery: a replayed announcement admits nobody, and is answered once at most") {
  Lan lan(9, 3);
  lan.world.start(1);
  lan.world.run_for(100ms);
  REQUIRE(lan.sent.size() == 1);
  const Bytes recorded = lan.sent.front().second;
  // Another cluster's host gets the address of the one that has announced itself.
  lan.world.host(1).crash();
  lan.world.net().renumber(2, Network::address(1));
  lan.world.host(2).start_agent(key(9));
  lan.world.start(0);
  for (int replay = 0; replay < 50; ++replay) {
    lan.world.net().send(2, {kBroadcastHost, Network::kPort}, recorded);
    lan.world.run_for(200ms);
  }
  CHECK(lan.world.host(2).streams_accepted() == 1);
  CHECK(lan.world.host(0).node().membership().members().size() == 1);
  CHECK(lan.world.host(0).node().status(lan.world.host(0).now()).warnings.empty());
}

TEST_CASE("sim: discovery: status names a host that announces itself and cannot be reached") {
  Lan lan(10, 2);
  lan.world.net().cut_one_way(0, 1);
  lan.world.start_all();
  const std::string warning = "announces itself at 10.0.0.2:7117, but does not answer there";
  within(lan.world, 20s, "n1 warns", [&] { return status_says(lan.world, 0, warning); });
  lan.world.net().heal_all();
  lan.wait_whole(LanDiscovery::kLongestPause + 5s);
  CHECK_FALSE(status_says(lan.world, 0, warning));
}

}  // namespace kith::sim::discovery_test
