// Services whose data is on one host: they wait for it.

#include "scenario.h"

namespace kith::sim::pinned_test {
namespace {

const std::string kSpec =
    R"({"Name":"db","TaskTemplate":{"ContainerSpec":{"Image":"pg","Mounts":[{"Type":"volume",)"
    R"("Source":"data","Target":"/data"}]},"Placement":{"Constraints":["node.labels.disk==ssd"]}},)"
    R"("Mode":{"Replicated":{"Replicas":1}}})";

Answer label(World& world, size_t host, size_t of) {
  UpdateNode update;
  update.node = world.host(of).id();
  update.expected_index = index_of(world.host(host).node().documents(), roster_key(update.node));
  update.labels = {{"disk", "ssd"}};
  return world.ask(host, update);
}

bool runs_on(World& world, size_t host) {
  return world.runs_exactly("db", 1) && !world.host(host).engine().running().empty();
}

const ServiceDoc& doc(World& world, size_t host) {
  return *world.host(host).node().catalog().services().at("db");
}

/// A pinned service that no host suited when it was created, and that host 1 runs since.
std::unique_ptr<World> late(uint64_t seed) {
  auto world = settled(seed, 3);
  REQUIRE(world->ask(0, CreateService{kSpec}).result);
  world->run_for(5s);
  CHECK(world->running_count("db") == 0);
  REQUIRE(label(*world, 0, 1).result);
  within(*world, 10s, "it runs where it may", [&] { return runs_on(*world, 1); });
  world->run_for(10s);
  REQUIRE(label(*world, 0, 2).result);
  world->run_for(5s);
  return world;
}

}  // namespace

TEST_CASE("sim: a pinned slot that found no host at first waits for the one it came to run on") {
  auto world = late(60);
  CHECK(doc(*world, 2).homes == std::map<uint32_t, NodeId>{{1, world->host(1).id()}});
  CHECK(doc(*world, 2).generation == 1);
  CHECK(doc(*world, 2).previous_json.empty());
  for (size_t i = 0; i < 3; ++i) CHECK(world->host(i).node().documents().conflicts().empty());
  world->host(1).crash();
  world->run_for(60s);
  CHECK(world->running_count("db") == 0);
  world->host(1).boot();
  world->start(1);
  within(*world, 20s, "it runs at home", [&] { return runs_on(*world, 1); });
  sound(*world);
}

TEST_CASE("sim: a waiting task is the first of its slot, and as old as its wait") {
  auto world = late(64);
  const auto waits_for = [&](size_t host, Duration time) {
    CAPTURE(host);
    const auto tasks = world->host(host).node().history("db");
    REQUIRE(tasks.at(0).state == TaskState::kPending);
    for (size_t i = 1; i < tasks.size(); ++i) CHECK(tasks[i].created < tasks[0].created);
    const std::chrono::milliseconds age(world->host(host).now().wall.ms - tasks[0].since.ms);
    CHECK(std::abs(in_seconds(age - time)) < 15);
  };
  const auto restart = [&](size_t host) {
    world->host(host).kill_agent();
    world->start(host);
    world->run_for(5s);
  };
  world->run_for(2min);
  SUBCASE("its host is drained") {
    UpdateNode drain;
    drain.node = world->host(1).id();
    drain.expected_index = index_of(world->host(0).node().documents(), roster_key(drain.node));
    drain.labels = {{"disk", "ssd"}};
    drain.availability = Availability::kDrain;
    REQUIRE(world->ask(0, drain).result);
    world->run_for(60s);
    for (const size_t host : {0, 1, 2}) waits_for(host, 60s);
    restart(2);
    waits_for(2, 65s);
    restart(1);  // which withdraws the record of the last task
    waits_for(0, 70s);
    waits_for(1, 5s);
  }
  SUBCASE("its host fails, and is removed") {
    world->host(1).crash();
    world->run_for(60s);
    waits_for(0, 60s);
    REQUIRE(world->ask(0, RemoveNode{world->host(1).id()}).result);
    world->run_for(30s);
    waits_for(0, 90s);
  }
}

TEST_CASE("sim: a pinned slot that is scaled away for a while comes back to its data") {
  auto world = late(62);
  const auto scale = [&](int replicas) {
    auto update = world->edit_of(0, "db", {}, {});
    REQUIRE(update);
    std::string& spec = std::get<UpdateService>(*update).spec_json;
    const std::string one = "\"Replicas\":1";
    REQUIRE(std::string(kSpec).find(one) != std::string::npos);
    spec = kSpec;
    spec.replace(spec.find(one), one.size(), "\"Replicas\":" + std::to_string(replicas));
    REQUIRE(world->ask(0, std::move(*update)).result);
  };
  scale(0);
  within(*world, 20s, "it is gone", [&] { return world->running_count("db") == 0; });
  world->host(1).crash();
  world->run_for(20s);
  scale(1);
  world->run_for(20s);
  CHECK(world->running_count("db") == 0);
  world->host(1).boot();
  world->start(1);
  within(*world, 20s, "it runs at home", [&] { return runs_on(*world, 1); });
  sound(*world);
}

TEST_CASE("sim: a pinned slot whose home was removed waits until it is moved") {
  auto world = late(61);
  world->host(1).crash();
  world->run_for(10s);
  REQUIRE(world->ask(0, RemoveNode{world->host(1).id()}).result);
  world->run_for(20s);
  CHECK(world->running_count("db") == 0);
  auto update = world->edit_of(0, "db", {}, {});
  REQUIRE(update);
  std::get<UpdateService>(*update).spec_json = kSpec;
  REQUIRE(world->ask(0, std::move(*update)).result);
  world->run_for(20s);
  CHECK(world->running_count("db") == 0);
  CHECK(status_says(*world, 0, "service db waits for"));
  REQUIRE(world->ask(0, MoveHome{{"db", 1, {}}, world->host(2).id()}).result);
  within(*world, 20s, "it runs elsewhere", [&] { return runs_on(*world, 2); });
  CHECK(doc(*world, 0).homes == std::map<uint32_t, NodeId>{{1, world->host(2).id()}});
  sound(*world);
}

TEST_CASE("sim: a home that a node writes by itself waits for an update that may go back") {
  auto world = settled(63, 3);
  REQUIRE(world->ask(0, CreateService{kSpec}).result);
  world->run_for(5s);
  auto update = world->edit_of(0, "db", {}, {});
  REQUIRE(update);
  std::string spec = kSpec;
  spec.replace(spec.find("pg"), 2, "bad:1");
  spec.insert(1, R"("UpdateConfig":{"Parallelism":1,"FailureAction":"rollback"},)");
  std::get<UpdateService>(*update).spec_json = spec;
  REQUIRE(world->ask(0, std::move(*update)).result);
  REQUIRE(label(*world, 0, 1).result);
  bool early = false;
  within(*world, 60s, "it is back, and has a home", [&] {
    early = early || (!doc(*world, 1).rolled_back && !doc(*world, 1).homes.empty());
    return doc(*world, 1).rolled_back && !doc(*world, 1).homes.empty();
  });
  CHECK_FALSE(early);
  within(*world, 20s, "what was before runs", [&] { return runs_on(*world, 1); });
  CHECK(doc(*world, 0).spec.image == "pg");
  sound(*world);
}

TEST_CASE("sim: a home that a node writes by itself undoes nothing that somebody asked for") {
  auto world = settled(62, 3);
  REQUIRE(world->ask(0, CreateService{kSpec}).result);
  world->run_for(5s);
  world->net().partition({1}, 3);
  world->run_for(10s);
  auto update = world->edit_of(0, "db", {}, {});
  REQUIRE(update);
  std::string spec = kSpec;
  std::get<UpdateService>(*update).spec_json = spec.replace(spec.find("pg"), 2, "pg:2");
  REQUIRE(world->ask(0, std::move(*update)).result);
  world->run_for(1s);
  REQUIRE(label(*world, 1, 1).result);  // on the other side, and later
  within(*world, 10s, "it runs there", [&] { return runs_on(*world, 1); });
  within(*world, 10s, "it has a home", [&] { return !doc(*world, 1).homes.empty(); });
  world->net().heal_all();
  within(*world, 60s, "what was asked for runs at home", [&] {
    return runs_on(*world, 1) && world->host(1).engine().running()[0]->image == "pg:2" &&
           world->converged() && !doc(*world, 0).homes.empty();
  });
  for (size_t i = 0; i < 3; ++i) {
    CHECK(doc(*world, i).spec.image == "pg:2");
    CHECK(doc(*world, i).homes == std::map<uint32_t, NodeId>{{1, world->host(1).id()}});
  }
  sound(*world);
}

TEST_CASE("sim: a pinned slot that its home could not start is soon tried there again") {
  auto world = settled(66, 3);
  REQUIRE(label(*world, 0, 1).result);
  world->host(1).engine().set_start_fault("no space left on device");
  REQUIRE(world->ask(0, CreateService{kSpec}).result);
  within(*world, 20s, "it is refused",
         [&] { return !world->host(0).node().catalog().refusals().empty(); });
  world->host(1).engine().set_start_fault({});
  within(*world, 15s, "it runs", [&] { return runs_on(*world, 1); });
  sound(*world);
}

TEST_CASE("sim: a pinned copy is not updated to a reservation that its home cannot meet") {
  auto world = late(69);
  const std::string before = world->host(1).engine().running().at(0)->task_id;
  std::string spec = kSpec;
  spec.insert(spec.find(R"("Placement")"),
              R"("Resources":{"Reservations":{"MemoryBytes":1000000000000}},)");
  auto update = world->edit_of(0, "db", {}, {});
  std::get<UpdateService>(*update).spec_json = spec;
  REQUIRE(world->ask(0, *update).result);
  world->run_for(30s);
  REQUIRE(runs_on(*world, 1));
  CHECK(world->host(1).engine().running().at(0)->task_id == before);
  sound(*world);
}

}  // namespace kith::sim::pinned_test
