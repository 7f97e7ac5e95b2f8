#include "scenario.h"

namespace kith::sim {

TEST_CASE("sim: nodes that share seeds form one cluster") {
  for (const size_t n : {3, 5, 20}) {
    World world(n, n);
    world.start_all();
    const Duration took = within(world, 10s, "converged", [&] { return world.converged(); });
    MESSAGE(n << " nodes agree after " << in_seconds(took) << " s");
    world.run_for(10s);
    CHECK(world.count("suspect") == 0);
    sound(world);
  }
}

TEST_CASE("sim: a node that starts last is known to all, and knows all") {
  auto world = settled(2, 5);
  REQUIRE(world->create(0, "web", 3).result);
  const size_t late = world->add_host();
  world->start(late);
  within(*world, 5s, "converged", [&] { return world->converged(); });
  CHECK(world->host(late).node().catalog().services().contains("web"));
  sound(*world);
}

TEST_CASE("sim: one node alone is a working cluster") {
  auto world = settled(3, 1);
  REQUIRE(world->create(0, "web", 3).result);
  within(*world, 5s, "web runs", [&] { return world->runs_exactly("web", 3); });
  world->host(0).kill_agent();
  world->run_for(2s);
  const uint64_t starts = world->host(0).engine().starts();
  world->start(0);
  within(*world, 5s, "synced", [&] { return world->converged(); });
  world->run_for(5s);
  CHECK(world->host(0).engine().starts() == starts);
  CHECK(world->runs_exactly("web", 3));
  sound(*world);
}

TEST_CASE("sim: of two nodes either may die") {
  for (const size_t dies : {0, 1}) {
    auto world = settled(4 + dies, 2);
    REQUIRE(world->create(1 - dies, "web", 4).result);
    within(*world, 5s, "web runs", [&] { return world->runs_exactly("web", 4); });
    world->host(dies).crash();
    within(*world, 6s, "all on the survivor", [&] { return world->runs_exactly("web", 4); });
    REQUIRE(world->create(1 - dies, "new", 2).result);
    within(*world, 5s, "new runs", [&] { return world->runs_exactly("new", 2); });
    sound(*world);
  }
}

TEST_CASE("sim: equal seeds replay, others do not") {
  const auto digest = [](uint64_t seed) {
    World world(seed, 4);
    world.start_all();
    world.run_for(5s);
    (void)world.create(0, "web", 6);
    world.host(2).crash();
    world.run_for(10s);
    return world.digest();
  };
  CHECK(digest(7) == digest(7));
  CHECK(digest(7) != digest(8));
}

// Found by chaos of seed 7: a deadline that lay in the past woke it at once, for ever, and each
// time it took itself for stalled and forgot that it had synced.
TEST_CASE("sim: who waits for its Docker rests meanwhile") {
  World world(320, 3);
  world.host(2).engine().stop_engine();
  world.start_all();
  within(world, 10s, "n3 has synced",
         [&] { return world.host(2).agent_up() && world.host(2).node().synced(); });
  const uint64_t before = world.host(2).wakeups();
  for (int i = 0; i < 10; ++i) {
    world.run_for(100ms);
    CHECK(world.host(2).node().synced());
  }
  CHECK(world.host(2).wakeups() - before < 200);
  sound(world);
}

// --- Two objects of one name ---------------------------------------------------------------------

namespace {

/// The last host is cut off.
struct TwoSides {
  /// `has_met`: it was a member before.
  TwoSides(uint64_t seed, size_t hosts, bool has_met) : world(seed, hosts), lone(hosts - 1) {
    // These know one object for each name.
    for (const char* checker : {"storage", "slots", "stops", "starts", "rollouts", "takeovers"})
      world.stop_watching(checker);
    if (!has_met) world.net().isolate(lone, hosts);
    world.start_all();
    world.run_for(10s);
    world.net().isolate(lone, hosts);
    world.run_for(10s);
  }

  void create_on(size_t host) {
    ids[host] = world.create(host, "web", 1).result.value();
    secrets[host] =
        world.ask(host, CreateData{DataKind::kSecret, "word", {}, "eA=="}).result.value();
    world.run_for(5s);
  }
  void edit_on(size_t host, int times) {
    for (int i = 0; i < times; ++i) {
      REQUIRE(world.scale(host, "web", (times - i) % 2 == 1 ? 1 : 2).result);
      world.run_for(2s);
    }
    world.run_for(10s);
  }
  [[nodiscard]] uint64_t starts_in_cluster() {
    uint64_t sum = 0;
    for (size_t host = 0; host < lone; ++host) sum += world.host(host).engine().starts();
    return sum;
  }

  void check_that_cluster_wins() {
    const uint64_t starts = starts_in_cluster();
    const std::vector<size_t> running = world.running().at({"web", 1, {}});
    world.net().heal_all();
    within(world, 60s, "in sync", [&] { return world.converged(); });
    world.run_for(30s);
    CHECK(starts_in_cluster() == starts);
    CHECK(world.running().at({"web", 1, {}}) == std::vector{running.front()});
    for (size_t host = 0; host <= lone; ++host) {
      if (!world.host(host).agent_up()) continue;
      const Node& node = world.host(host).node();
      CHECK(node.catalog().services().at("web")->id == ids.at(0));
      CHECK(node.catalog().data().at("secret/word")->id == secrets.at(0));
      std::set<std::string> lost;
      for (const ConflictEntry& conflict : node.conflicts())
        for (const std::string& id : {ids.at(lone), secrets.at(lone)})
          if (conflict.lost_body.find(id) != std::string::npos) lost.insert(conflict.key);
      CHECK(lost == std::set<std::string>{"secret/word", "service/web"});
      CHECK(node.conflicts().size() == 2);
    }
    sound(world);
  }

  World world;
  size_t lone;
  std::map<size_t, std::string> ids;
  std::map<size_t, std::string> secrets;
};

}  // namespace

TEST_CASE("sim: namesakes: the cluster's service runs on when a host joins with a later one") {
  for (const size_t hosts : {2, 3, 4}) {
    INFO(hosts);
    TwoSides sides(8100 + hosts, hosts, false);
    sides.create_on(0);
    sides.create_on(sides.lone);
    sides.check_that_cluster_wins();
  }
}

TEST_CASE(
    "sim: namesakes: the cluster wins, whichever is older and however often each was edited") {
  uint64_t seed = 8110;
  for (const bool lone_first : {false, true})
    for (const auto& [in_cluster, alone] : {std::pair(0, 0), {20, 1}, {1, 20}, {20, 20}}) {
      INFO(lone_first, " ", in_cluster, " ", alone);
      TwoSides sides(++seed, 3, false);
      sides.create_on(lone_first ? sides.lone : 0);
      sides.create_on(lone_first ? 0 : sides.lone);
      sides.edit_on(0, in_cluster);
      sides.edit_on(sides.lone, alone);
      sides.check_that_cluster_wins();
    }
}

TEST_CASE("sim: namesakes: the cluster wins although most of its hosts are down") {
  for (const bool lone_first : {false, true}) {
    INFO(lone_first);
    TwoSides sides(8125, 4, false);
    World& world = sides.world;
    sides.create_on(lone_first ? sides.lone : 0);
    sides.create_on(lone_first ? 0 : sides.lone);
    const size_t survivor = world.running().at({"web", 1, {}}).front();
    for (size_t host = 0; host < sides.lone; ++host)
      if (host != survivor) world.host(host).crash();
    world.run_for(30s);
    sides.check_that_cluster_wins();
  }
}

TEST_CASE("sim: namesakes: the majority wins against a member that was cut off") {
  for (const bool lone_first : {false, true}) {
    INFO(lone_first);
    TwoSides sides(8130, 3, true);
    sides.create_on(lone_first ? sides.lone : 0);
    sides.create_on(lone_first ? 0 : sides.lone);
    sides.check_that_cluster_wins();
  }
}

TEST_CASE("sim: namesakes: a host that boots does not bring its older service into force") {
  for (const auto& [hosts, has_met] : {std::pair<size_t, bool>(3, true), {2, false}}) {
    INFO(hosts);
    TwoSides sides(8140, hosts, has_met);
    sides.create_on(sides.lone);
    sides.world.host(sides.lone).crash();
    sides.create_on(0);
    sides.world.net().heal_all();
    sides.world.host(sides.lone).boot();
    sides.world.start(sides.lone);
    sides.check_that_cluster_wins();
  }
}

}  // namespace kith::sim
