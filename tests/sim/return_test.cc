// The host that serves the newest data keeps serving: docs/design/volumes.md.

#include "base/json.h"
#include "copied.h"

namespace kith::sim::return_test {
namespace {

/// Two data hosts, and a third that only votes.
struct Home : Copied {
  explicit Home(uint64_t seed) : Copied(seed, 3, "quorum"), witness(3 - first - second) {
    world.host(witness).engine().stop_engine();
    world.run_for(5s);
  }
  void restore(size_t host, const StorageItem& restored) {
    (void)copiers.restore(host, restored, copiers.disk(host).ledger.at(restored).rank);
  }
  void set_volumes(size_t host, std::initializer_list<const char*> volumes) {
    Json spec = Json::parse(people::copied_spec(name, 2));
    Json& mounts = spec["TaskTemplate"]["ContainerSpec"]["Mounts"] = Json::array();
    for (const std::string volume : volumes)
      mounts.push_back({{"Type", "volume"}, {"Source", volume}, {"Target", "/" + volume}});
    const Node& node = world.host(host).node();
    const uint64_t index = index_of(node.documents(), service_key(name));
    const std::string id = node.catalog().services().at(name)->id;
    REQUIRE(world.ask(host, UpdateService{id, index, dump(spec)}).result);
  }
  /// `absent` boots, alone or after a power cut of all hosts.
  void keeps_serving(size_t server, size_t absent, bool blackout = false) {
    REQUIRE(where() == std::vector{server});
    const Folder written = copiers.disk(server).volumes.at(log);
    const uint64_t starts = world.host(server).engine().starts();
    const uint64_t other_starts = world.host(absent).engine().starts();
    for (const size_t host : {server, witness})
      if (blackout) world.host(host).crash();
    reboot(absent);
    for (const size_t host : {witness, server})
      if (blackout) reboot(host);
    world.host(witness).engine().stop_engine();
    world.run_for(blackout ? 50s : 25s);
    INFO(world.story());
    REQUIRE(where() == std::vector{server});
    if (!blackout) CHECK(world.host(server).engine().starts() == starts);
    CHECK(world.host(absent).engine().starts() == other_starts);
    CHECK(written.within(copiers.disk(server).volumes.at(log)));
    const auto& standbys = copiers.disk(absent).standbys;
    CHECK((standbys.contains(log) && written.within(standbys.at(log))));
  }

  size_t witness;
  const StorageItem log{StorageItem::Kind::kVolume, "quorum-log"};
};

}  // namespace

// A restore of one volume gives it more decisions than the others have.
TEST_CASE("sim: a host that returns does not stop the standby, whatever ranks its volumes have") {
  for (const bool moved : {false, true})  // so that each order of the hosts' IDs is met
    for (const bool changed : {false, true}) {
      CAPTURE(moved);
      CAPTURE(changed);
      Home at(1301);
      if (moved) {
        REQUIRE(at.move(at.second).result);
        at.comes_to(at.second);
        std::swap(at.first, at.second);
      }
      at.restore(at.first, at.log);
      at.world.run_for(5s);
      at.world.host(at.first).crash();
      at.comes_to(at.second, 30s);
      if (changed) at.set_volumes(at.second, {"added", "quorum-log"});
      at.world.run_for(10s);
      at.keeps_serving(at.second, at.first);
    }
}

TEST_CASE("sim: a restore that nobody heard of does not undo the failover after it") {
  for (const bool blackout : {false, true}) {
    CAPTURE(blackout);
    Home at(1302);
    for (const StorageItem& item : {at.item, at.log}) at.restore(at.first, item);
    const Folder restored = at.data(at.first);
    at.world.host(at.first).crash();
    at.comes_to(at.second, 30s);
    at.world.run_for(blackout ? 25s : 5s);
    at.keeps_serving(at.second, at.first, blackout);
    CHECK(std::ranges::any_of(at.copiers.disk(at.first).aside,
                              [&](const auto& kept) { return restored.within(kept.second); }));
  }
}

TEST_CASE("sim: a promotion that nobody heard of does not undo what was served after it") {
  for (const bool blackout : {false, true}) {
    CAPTURE(blackout);
    Home at(1303);
    at.copiers.promotion_time = 500ms;
    at.world.host(at.first).crash();
    within(at.world, 30s, "the standby has the lease",
           [&] { return !at.world.tasks_of(at.second).empty(); });
    at.world.run_for(300ms);
    at.world.net().isolate(at.second, 3);
    within(at.world, 5s, "it has promoted its copy", [&] {
      return at.copiers.disk(at.second).ledger.at(at.item).role == CopyRole::kPrimary;
    });
    at.world.host(at.second).crash();
    at.world.net().heal_all();
    at.reboot(at.first);
    at.comes_to(at.first, 60s);
    at.world.run_for(blackout ? 25s : 5s);
    at.keeps_serving(at.first, at.second, blackout);
  }
}

TEST_CASE("sim: a primary serves until the host that a user has chosen has promoted its copy") {
  for (const std::string service : {"kept", "quorum"}) {
    CAPTURE(service);
    Copied at(1304, 3, service);
    at.copiers.hung = {at.second};
    REQUIRE(at.move(at.second, true).result);
    at.world.run_for(10s);
    CHECK(at.where() == std::vector{at.first});
    at.copiers.hung = {};
    at.comes_to(at.second);
  }
}

TEST_CASE("sim: a primary does not hand over to a host on which no task may start") {
  Copied at(1305, 2, "kept");
  at.world.host(at.second).take([](Node& node, Now now, NodeEffects& out) {
    node.overlay(NetworkTrouble{"", "its firewall rules were flushed"}, now, out);
  });
  at.world.run_for(2s);
  REQUIRE(at.move(at.second).result);
  at.world.run_for(10s);
  CHECK(at.where() == std::vector{at.first});
  CHECK(at.world.host(at.first).engine().starts() == 1);
  const auto& moves = at.world.host(at.second).node().catalog().transfers();
  CHECK(moves.at(transfer_key({"kept", 1, {}}))->refused ==
        at.world.host(at.second).name() + " cannot start it: its firewall rules were flushed");
}

}  // namespace kith::sim::return_test
