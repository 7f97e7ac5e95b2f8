// State belongs to one cluster, and the copy of a host yields to the host.

#include <algorithm>

#include "copied_hosts.h"
#include "scenario.h"

namespace kith::sim::identity_test {
namespace {

ClusterKey key_of(uint8_t n) {
  ClusterKey key;
  key.secret.fill(n);
  return key;
}

bool lists(const World& world, size_t host, const std::string& service) {
  return world.host(host).node().catalog().services().contains(service);
}

void restart(World& world, size_t host, const ClusterKey& key) {
  world.run_for(1s);  // what is in use is on disk
  world.host(host).kill_agent();
  world.host(host).start_agent(key);
}

/// Its data_dir is as an agent before 0.5.0 left it, and its agent is stopped.
void as_released(World& world, size_t host) {
  world.run_for(1s);
  world.host(host).kill_agent();
  StoreBatch batch;
  batch.meta = {{"history", {}}, {"machine", {}}};
  world.host(host).disk().write({1, std::move(batch)}, [](uint64_t, const Status&) {});
  world.host(host).disk().settle(true);
}

void rotate(World& world, uint8_t n) {
  const uint64_t old = world.host(0).node().keys().ring().primary_id();
  const auto ring = [&]() -> const SharedRing& { return world.host(0).node().keys().ring(); };
  REQUIRE(world.ask(0, KeyEdit{KeyEdit::kRotate, 0, key_of(n), {}, false}).result);
  within(world, 10s, "it is the primary", [&] { return ring().primary() == key_of(n); });
  if (!ring().gone(old)) (void)world.ask(0, KeyEdit{KeyEdit::kRemove, old, {}, {}, true});
}

void trial(World& other) {
  REQUIRE(other.create(0, "web", 0).result);
  REQUIRE(other.create(0, "experiment", 0).result);
  REQUIRE(other.remove(0, "web").result);
}

/// A cluster of two, whose pinned service `stored` runs on `home`, and a spare host.
struct Pinned {
  explicit Pinned(uint64_t seed, size_t hosts = 2) : world(settled(seed, hosts)) {
    REQUIRE(world->create(0, "stored", 1).result);
    within(*world, 10s, "it runs", [&] { return world->runs_exactly("stored", 1); });
    world->run_for(2s);
    home = world->running().begin()->second.front();
    other = (home + 1) % hosts;
    spare = world->add_host();
  }
  void until_exited(size_t host) const {
    within(*world, 15s, "its agent exits", [&] { return !world->host(host).agent_up(); });
  }
  [[nodiscard]] bool runs_only_on(size_t host) const {
    return world->runs_exactly("stored", 1) && world->running().begin()->second.front() == host;
  }
  [[nodiscard]] uint64_t starts(size_t host) const { return world->host(host).engine().starts(); }
  /// The spare takes the place of `home`, which has lost its power.
  void restore() const {
    world->host(home).crash();
    start_clone(*world, home, spare);
    world->run_for(25s);
    CHECK(starts(spare) == 0);
    if (other != home) confirm_host(*world, spare, world->key());
    within(*world, 40s, "it runs on the restored host", [&] { return runs_only_on(spare); });
  }

  std::unique_ptr<World> world;
  size_t home = 0;
  size_t other = 0;
  size_t spare = 0;
};

}  // namespace

TEST_CASE("sim: identity: the state of another cluster is not merged, and a reset joins empty") {
  for (const bool rotated : {false, true}) {
    CAPTURE(rotated);
    auto world = settled(7500, 2);
    REQUIRE(world->create(0, "web", 2).result);
    const size_t spare = world->add_host();
    start_with_foreign_state(*world, spare, [&](World& other) {
      trial(other);
      if (rotated) rotate(other, 1);
    });
    world->run_for(8s);
    CHECK(world->runs_exactly("web", 2));
    CHECK_FALSE(lists(*world, 0, "experiment"));
    CHECK_FALSE(lists(*world, spare, "web"));
    CHECK(world->host(0).node().keys().ring().untouched());
    CHECK(world->host(0).node().membership().members().size() == 2);
    CHECK(status_says(*world, spare, "holds the state of another cluster"));
    CHECK(status_says(*world, 0, "Run `kith reset` there"));

    reset_host(*world, spare);
    within(*world, 10s, "it has joined", [&] { return world->converged(); });
    CHECK(lists(*world, spare, "web"));
    CHECK_FALSE(lists(*world, 0, "experiment"));
    sound(*world);
  }
}

TEST_CASE("sim: identity: two hosts of another cluster do not vouch for each other") {
  World world(7501, 3);
  world.start(0);
  for (const size_t host : {1, 2}) world.host(host).start_agent(key_of(1));
  world.run_for(5s);
  REQUIRE(world.create(1, "experiment", 0).result);
  for (const size_t host : {1, 2}) restart(world, host, world.key());
  world.run_for(8s);
  CHECK(world.host(1).node().membership().alive_count() == 2);
  CHECK(world.host(0).node().membership().members().size() == 1);
  CHECK_FALSE(lists(world, 0, "experiment"));

  // So it was one cluster, whose owner has replaced the key.
  confirm_host(world, 1, world.key());
  within(world, 20s, "all are together", [&] { return world.converged(); });
  CHECK(lists(world, 0, "experiment"));
  CHECK_FALSE(status_says(world, 2, "another"));
}

TEST_CASE("sim: identity: a host that has stored nothing joins with any key") {
  World world(7502, 2);
  world.start(0);
  world.host(1).start_agent(key_of(1));
  world.run_for(5s);
  restart(world, 1, world.key());
  within(world, 10s, "it has joined", [&] { return world.converged(); });
}

TEST_CASE("sim: identity: a host that missed rotations is of the cluster, met before or not") {
  for (const bool met : {false, true}) {
    CAPTURE(met);
    World world(7503, 2);
    if (!met) world.net().partition({0}, 2);
    world.start_all();
    world.run_for(5s);
    REQUIRE(world.create(1, "own", 0).result);
    world.host(1).kill_agent();
    world.net().heal_all();
    world.run_for(10s);
    // More than the keyring remembers.
    const uint8_t rotations = met ? 2 : SharedRing::kMaxKeys + 2;
    for (uint8_t n = 1; n <= rotations; ++n) rotate(world, n);
    restart(world, 0, world.key());
    world.host(1).start_agent(key_of(rotations));
    within(world, 20s, "it is in", [&] { return world.converged(); });
    CHECK(lists(world, 0, "own"));
    CHECK_FALSE(status_says(world, 1, "another key"));
  }
}

TEST_CASE("sim: identity: released data_dirs that never met merge unless a configuration changed") {
  for (const bool edited : {false, true}) {
    CAPTURE(edited);
    World world(7504, 2);
    world.net().partition({0}, 2);
    world.start_all();
    world.run_for(5s);
    REQUIRE(world.create(0, "web", 0).result);
    REQUIRE(world.create(1, "own", 0).result);
    for (const size_t host : {0, 1}) as_released(world, host);
    world.host(1).same_configuration = !edited;
    world.net().heal_all();
    world.start_all();
    if (edited) {
      world.host(1).same_configuration = true;
      restart(world, 1, world.key());  // the doubt outlasts it
      world.run_for(6s);
      CHECK_FALSE(lists(world, 0, "own"));
      CHECK_FALSE(lists(world, 1, "web"));
      CHECK(status_says(world, 1, "may hold the state of another cluster"));
      confirm_host(world, 1, world.key());
    }
    within(world, 10s, "they are together", [&] { return world.converged(); });
    CHECK(lists(world, 0, "own"));
  }
}

TEST_CASE("sim: identity: a released cluster with edited configurations meets, and admits hosts") {
  auto world = settled(7505, 2);
  REQUIRE(world->create(0, "web", 0).result);
  for (const size_t host : {0, 1}) {
    as_released(*world, host);
    world->host(host).same_configuration = false;
  }
  world->add_host();
  world->start_all();
  within(*world, 15s, "all three are together", [&] { return world->converged(); });
  CHECK(lists(*world, 2, "web"));
  for (const size_t host : world->live()) CHECK_FALSE(status_says(*world, host, "cluster"));
}

TEST_CASE("sim: identity: a clone yields without a trace, and a reset makes it a new host") {
  // With one host, it hears only the original.
  for (const size_t hosts : {1, 2}) {
    CAPTURE(hosts);
    const Pinned scene(7510, hosts);
    World& world = *scene.world;
    const Epoch epoch = world.host(scene.home).node().membership().self().epoch;
    start_clone(world, scene.home, scene.spare);
    scene.until_exited(scene.spare);
    CHECK(world.story().find("run `kith reset`") != std::string::npos);
    CHECK(scene.starts(scene.spare) == 0);
    CHECK(world.host(scene.spare).engine().containers().size() == 1);
    CHECK(world.host(scene.home).node().membership().self().epoch == epoch);
    CHECK(world.count("moved") == 1);  // the clone's own note
    for (const size_t host : world.live()) CHECK(status_says(world, host, "two agents run"));

    // It does not take over when it boots while the original is down.
    world.host(scene.home).kill_agent();
    world.start(scene.spare);
    scene.until_exited(scene.spare);
    world.start(scene.home);

    reset_host(world, scene.spare);
    within(world, 20s, "it has joined", [&] { return world.converged(); });
    for (const size_t host : world.live()) CHECK_FALSE(status_says(world, host, "two agents run"));
    CHECK(scene.runs_only_on(scene.home));
    CHECK(scene.starts(scene.home) == 1);
    sound(world);

    const NodeId renewed = world.host(scene.spare).id();
    world.host(scene.spare).crash();
    world.run_for(20s);
    REQUIRE(world.ask(scene.home, RemoveNode{renewed}).result);
    world.run_for(2s);
    for (const size_t host : world.live()) CHECK_FALSE(status_says(world, host, "two agents run"));
  }
}

TEST_CASE("sim: identity: a clone with a name of its own knows the name of its original") {
  for (const bool same_hardware : {false, true}) {
    CAPTURE(same_hardware);
    const Pinned scene(7517);
    World& world = *scene.world;
    if (same_hardware) {
      // It has no probation, and enrols under its own name before it meets the original.
      world.host(scene.spare).hardware = world.host(scene.home).hardware;
      for (const char* checker : {"documents", "slots", "starts", "placement", "membership"})
        world.stop_watching(checker);
      world.net().isolate(scene.spare, 3);
    }
    const std::string original = world.host(scene.home).name();
    start_clone(world, scene.home, scene.spare);
    const auto node = [&]() -> const Node& { return world.host(scene.spare).node(); };
    if (same_hardware)
      within(world, 60s, "it has enrolled",
             [&] { return node().catalog().roster().at(node().self()).name != original; });
    else
      CHECK(node().original_name() == original);
    world.net().heal_all();
    scene.until_exited(scene.spare);
    world.start(scene.spare);
    CHECK(node().original_name() == original);
    CHECK(node().copy_notice().starts_with("this host is a copy of " + original + ":"));
  }
}

TEST_CASE("sim: identity: calls for the earlier node at its address are of no other key") {
  for (const bool rotated : {false, true}) {
    CAPTURE(rotated);
    auto world = settled(7518, 2);
    if (rotated) rotate(*world, 1);
    world->host(1).reset();
    world->host(1).start_agent(rotated ? key_of(1) : world->key());
    world->run_for(2min);
    const StatusReport status = world->host(1).node().status(world->host(1).now());
    REQUIRE(status.counters.at("datagrams_unauthentic") > 0);
    for (const std::string& note : status.notes)
      CHECK_MESSAGE(note.find("another key") == std::string::npos, note);
  }
}

TEST_CASE("sim: identity: a clone that boots while the original restarts yields to it") {
  const Pinned scene(7511);
  World& world = *scene.world;
  world.host(scene.home).kill_agent();
  start_clone(world, scene.home, scene.spare);
  world.run_for(20s);
  CHECK(status_says(world, scene.spare, "comes from another machine"));
  CHECK(world.create(scene.spare, "lost", 1).error);
  world.start(scene.home);
  scene.until_exited(scene.spare);
  CHECK(world.host(scene.home).agent_up());
  CHECK(scene.starts(scene.spare) == 0);
  CHECK(scene.runs_only_on(scene.home));
}

TEST_CASE("sim: identity: a clone that cannot reach the original starts nothing") {
  for (const bool alone : {false, true}) {
    CAPTURE(alone);
    const Pinned scene(7512);
    World& world = *scene.world;
    for (const size_t host : {scene.home, alone ? scene.other : scene.home}) {
      world.net().cut_one_way(host, scene.spare);
      world.net().cut_one_way(scene.spare, host);
    }
    start_clone(world, scene.home, scene.spare);
    world.run_for(45s);
    CHECK(scene.starts(scene.spare) == 0);
    CHECK(status_says(world, scene.spare, alone ? "No other host has answered" : "sees it alive"));
    CHECK(status_says(world, scene.other, "two agents run") == !alone);
    sound(world);
  }
}

TEST_CASE("sim: identity: a clone with running containers stops them and keeps them") {
  for (const bool same_hardware : {false, true}) {
    CAPTURE(same_hardware);
    const Pinned scene(7513);
    World& world = *scene.world;
    if (same_hardware) world.host(scene.spare).hardware = world.host(scene.home).hardware;
    start_clone(world, scene.home, scene.spare, true);
    scene.until_exited(scene.spare);
    world.run_for(5s);
    CHECK(world.host(scene.spare).engine().containers().size() == 1);
    CHECK(scene.runs_only_on(scene.home));
    CHECK(scene.starts(scene.home) == 1);
    CHECK(status_says(world, scene.home, "two agents run"));
  }
}

TEST_CASE("sim: identity: a restored host takes the place of its original, which then yields") {
  const Pinned scene(7514);
  World& world = *scene.world;
  scene.restore();
  world.run_for(10s);
  CHECK_FALSE(status_says(world, scene.other, "two agents run"));
  // Its later starts give the original the higher epoch.
  for (int i = 0; i < 5; ++i) (void)world.host(scene.home).disk().next_epoch();
  world.host(scene.home).boot();
  world.start(scene.home);
  scene.until_exited(scene.home);
  CHECK(scene.starts(scene.home) == 1);
  CHECK(scene.runs_only_on(scene.spare));

  // It is at home on its new machine now.
  restart(world, scene.spare, world.key());
  within(world, 4s, "it is in sync", [&] { return world.host(scene.spare).node().synced(); });
}

TEST_CASE("sim: identity: a clone with data that boots first waits, and yields to the original") {
  const Pinned scene(7519);
  World& world = *scene.world;
  world.host(scene.home).crash();
  start_clone(world, scene.home, scene.spare);
  world.run_for(5min);
  CHECK(scene.starts(scene.spare) == 0);
  CHECK(status_says(world, scene.spare, "may only be switched off"));
  CHECK(status_says(world, scene.spare, "`kith confirm`"));
  world.host(scene.home).boot();
  world.start(scene.home);
  scene.until_exited(scene.spare);
  within(world, 20s, "it runs on the original", [&] { return scene.runs_only_on(scene.home); });
  CHECK(scene.starts(scene.spare) == 0);
}

TEST_CASE("sim: identity: a restored host without data takes its place unasked") {
  const Pinned scene(7520);
  World& world = *scene.world;
  world.host(scene.other).crash();
  start_clone(world, scene.other, scene.spare);
  world.run_for(25s);
  CHECK_FALSE(world.host(scene.spare).node().synced());
  within(world, 40s, "it is in sync", [&] { return world.host(scene.spare).node().synced(); });
}

TEST_CASE("sim: identity: a restored host without peers waits, or is confirmed") {
  Pinned(7515, 1).restore();

  const Pinned scene(7516);
  World& world = *scene.world;
  for (const size_t host : {scene.home, scene.other}) world.host(host).crash();
  start_clone(world, scene.home, scene.spare);
  world.run_for(2s);
  confirm_host(world, scene.spare, world.key());
  within(world, 10s, "it runs", [&] { return scene.runs_only_on(scene.spare); });
}

}  // namespace kith::sim::identity_test
