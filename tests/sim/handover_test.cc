// What a shutdown, a hung Docker and a move stop, how long they wait, and where the projects stay.

#include "copied.h"
#include "fake_crypto.h"
#include "fake_unit.h"
#include "life.h"

namespace kith::sim::handover_test {

/// The first host is the home. With three hosts, the last is the witness.
struct Protected {
  explicit Protected(size_t hosts = kHostsOfALife) : world(1, hosts) {
    use_fake_crypto();
    world.host(2).no_docker = true;
    world.start_all();
    within(world, 30s, "the hosts meet", [&] { return world.converged(); });
  }
  ~Protected() { sound(world); }

  void protect(std::initializer_list<const char*> projects) {
    for (const char* name : projects) unit.add({.name = name});
    world.run_for(3s);
    unit.protect({.standby = world.host(1).name(), .return_after = "30s"});
    within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
    world.run_for(30s);
  }
  void stop_slowly(const std::string& project, Duration time) {
    for (size_t host = 0; host < world.size(); ++host)
      unit.host(host).docker.slow_stops[project] = time;
  }
  [[nodiscard]] bool runs(const char* project, size_t host) {
    return unit.checker().runs(unit.wishes().at(project), host);
  }
  void comes_to(const char* project, size_t host, Duration limit) {
    within(world, limit, project + (" runs on " + world.host(host).name()),
           [&] { return runs(project, host); });
  }
  void stays_on(const char* project, size_t host, Duration time) {
    REQUIRE_FALSE(world.run_until([&] { return !runs(project, host); }, time));
  }
  [[nodiscard]] const TransferDoc& last_move() {
    return *world.host(1).node().catalog().transfers().begin()->second;
  }

  World world;
  FakeCopiers& copiers = add_copiers(world);
  FakeUnit& unit = FakeUnit::add_to(world, copiers);
};

// --- Slow stops ----------------------------------------------------------------------------------

TEST_CASE_FIXTURE(Protected, "handover: a slow stop has its time, and the others serve meanwhile") {
  stop_slowly("game", 200s);
  protect({"game", "wiki"});
  SUBCASE("at a shutdown") unit.shut_down(0);
  SUBCASE("when the agent is stopped") world.host(0).leave(Leave::kAgentStop);
  SUBCASE("in a move") unit.move_to(1);
  REQUIRE_FALSE(world.run_until([&] { return !runs("game", 0) || !runs("wiki", 0); }, 199s));
  comes_to("game", 1, 15s);
  comes_to("wiki", 1, 1s);
  CHECK_FALSE(unit.checker().judged().contains("losses"));
}

TEST_CASE_FIXTURE(Protected, "handover: when all hosts shut down, they wait for a slow stop") {
  stop_slowly("game", 200s);
  protect({"game"});
  for (size_t host = 0; host < world.size(); ++host) unit.shut_down(host);
  stays_on("game", 0, 199s);
  within(world, 20s, "all are off", [&] { return world.live().empty(); });
  for (const auto& [item, writes] : unit.wishes().at("game").file.mounts)
    CHECK(copiers.disk(0).volumes.at(item).within(copiers.disk(1).standbys.at(item)));
}

TEST_CASE_FIXTURE(Protected, "handover: a shutdown waits for no stop beyond its limit") {
  stop_slowly("game", 2h);
  protect({"game"});
  world.host(0).leave(Leave::kShutdown);
  CHECK(within(world, kLongestHandover + 1s, "the agent ends",
               [&] { return !world.host(0).agent_up(); }) > kLongestStop);
}

TEST_CASE("handover: a shutdown waits for a service's grace period, and sends its last writes") {
  use_fake_crypto();
  Copied at(925, 3, "quorum");
  std::string spec = people::copied_spec("quorum", 2);
  spec.insert(spec.find(R"("Image")"), R"("StopGracePeriod":300000000000,)");
  const Node& node = at.world.host(0).node();
  REQUIRE(at.world
              .ask(0, UpdateService{node.catalog().services().at("quorum")->id,
                                    index_of(node.documents(), service_key("quorum")), spec})
              .result);
  at.world.run_for(30s);
  SimHost& primary = at.world.host(at.first);
  primary.engine().pace().stop_least = 200s;
  primary.leave(Leave::kShutdown);
  CHECK(within(at.world, 215s, "the agent ends", [&] { return !primary.agent_up(); }) > 200s);
  at.comes_to(at.second, 10s);
  CHECK(at.data(at.first).within(at.data(at.second)));
}

TEST_CASE_FIXTURE(Protected,
                  "handover: one last round that does not end strands no other project") {
  protect({"game", "wiki"});
  unit.shut_down(0);
  within(world, 5s, "they stop", [&] { return !runs("game", 0); });
  unit.slow_down("game", 1h);
  comes_to("wiki", 1, 55s);
  CHECK_FALSE(runs("game", 1));
  CHECK_FALSE(unit.checker().judged().contains("losses"));
}

// --- An unfit host -------------------------------------------------------------------------------

TEST_CASE_FIXTURE(Protected,
                  "handover: without Docker, a host gives up only if a project follows") {
  unit.add({.name = "port", .has_port = true});
  protect({});
  unit.host(1).docker.taken_ports = {unit.wishes().at("port").file.port};
  world.run_for(25s);
  world.host(0).engine().stop_engine();
  CHECK_FALSE(world.run_until([&] { return unit.host(0).set()->relieved; }, 120s));
  CHECK(unit.host(0).set()->reached(world.host(0).id(), Unfit::Stage::kGivenUp));
  unit.host(1).docker.taken_ports.clear();
  comes_to("port", 1, 60s);
}

// --- The home ------------------------------------------------------------------------------------

struct ThreeDataHosts : Protected {
  ThreeDataHosts() : Protected(kHostsOfALife + 1) { protect({"wiki"}); }
};

TEST_CASE_FIXTURE(ThreeDataHosts, "handover: the projects return to a new home past another host") {
  unit.operations().change_home(1);
  comes_to("wiki", 1, 30s);
  world.run_for(30s);
  CHECK(unit.host(0).set()->home == world.host(1).name());
  unit.cut_power(1);
  comes_to("wiki", 0, 30s);
  within(world, 240s, "another host stands by", [&] {
    return unit.host(0).set()->fates.front().follows_to == std::set{world.host(3).id()};
  });
  unit.boot(1);
  comes_to("wiki", 1, 180s);
}

TEST_CASE_FIXTURE(ThreeDataHosts,
                  "handover: a move that fails leaves the owner's choice as it was") {
  unit.move_to(1);
  comes_to("wiki", 1, 30s);
  world.run_for(30s);
  const SlotKey slot{unit.names().service(), 1, {}};
  for (int attempt = 0; attempt < 2; ++attempt) {
    unit.slow_down("wiki", 10s);
    REQUIRE(world.ask(1, MoveSlot{slot, world.host(3).id()}).result);
    world.run_for(1s);
    const Edit end = attempt == 0 ? Edit(EndTransfer{slot, last_move().decisions, "no room"})
                                  : Edit(MoveSlot{slot, world.host(1).id()});
    REQUIRE(world.ask(1, end).result);
    world.run_for(20s);
    stays_on("wiki", 1, 3min);
  }
  // It ends when the projects have been home again.
  unit.cut_power(3);
  world.run_for(30s);
  REQUIRE(world.ask(1, RemoveNode{world.host(3).id()}).result);
  world.run_for(60s);
  for (const size_t lost : {1, 0}) {
    unit.cut_power(lost);
    comes_to("wiki", 1 - lost, 60s);
    unit.boot(lost);
    world.run_for(25s);
  }
  comes_to("wiki", 0, 3min);
}

}  // namespace kith::sim::handover_test
