// Nodes that were away for weeks, and clocks that are far off.

#include "scenario.h"

namespace kith::sim {
namespace {

constexpr int64_t kDay = 24LL * 3600 * 1000;

/// The same number of days passes for everybody.
void days_pass(World& world, int64_t days) {
  for (size_t i = 0; i < world.size(); ++i) world.host(i).clocks().wall_offset_ms += days * kDay;
}

/// Stops the host's agent, and leaves its disk as an agent before 0.5.0 would after 30 days.
void forget_removals(World& world, size_t host) {
  world.run_for(1s);
  world.host(host).kill_agent();
  StoreBatch batch;
  batch.meta[std::string(kWatermarksMeta)] = {};
  batch.horizon = Stamp{};
  for (const Document& document : world.host(host).disk().load().documents) {
    if (!document.deleted) continue;
    batch.purged.push_back(document.key);
    batch.horizon = std::max(*batch.horizon, document.version.stamp);
  }
  world.host(host).disk().write({1, std::move(batch)}, [](uint64_t, const Status&) {});
  world.host(host).disk().settle(true);
}

bool has(const World& world, size_t host, const std::string& key) {
  return world.host(host).node().documents().find(key) != nullptr;
}

/// Three hosts. The last was cut off when `goes` and its secret were removed, and made `own`. The
/// others have forgotten that removal as an older release, and all have been upgraded since.
std::unique_ptr<World> with_forgotten_removal(uint64_t seed) {
  auto world = settled(seed, 3);
  // These know of no removal without a tombstone.
  for (const char* checker : {"documents", "slots", "stops", "starts", "placement", "takeovers"})
    world->stop_watching(checker);
  REQUIRE(world->create(0, "goes", 3).result);
  const Answer word = world->ask(0, CreateData{DataKind::kSecret, "word", {}, "eA=="});
  REQUIRE(word.result);
  within(*world, 10s, "it runs", [&] { return world->runs_exactly("goes", 3); });
  world->net().isolate(2, 3);
  world->run_for(5s);
  REQUIRE(world->create(2, "own", 1).result);
  world->run_for(2s);
  REQUIRE(world->remove(0, "goes").result);
  REQUIRE(world->ask(0, RemoveData{DataKind::kSecret, *word.result}).result);
  days_pass(*world, 40);
  for (const size_t host : {0, 1, 2}) forget_removals(*world, host);
  for (const size_t host : {0, 1}) world->start(host);
  world->run_for(5s);
  world->net().heal_all();
  return world;
}

/// As `kith conflicts restore` does.
void restore_conflict(World& world, size_t host, const std::string& key) {
  auto backup = std::make_shared<Backup>();
  for (const ConflictEntry& conflict : world.host(host).node().conflicts())
    if (conflict.key == key) backup->entries.push_back({key, {}, conflict.lost_body});
  REQUIRE(backup->entries.size() == 1);
  REQUIRE(world.ask(host, RestoreDocuments{backup, true}).result);
}

}  // namespace

TEST_CASE("sim: a removal that an older release forgot: a host that boots starts nothing of it") {
  auto world = with_forgotten_removal(797);
  world->host(2).crash();
  const uint64_t starts = world->host(2).engine().starts();
  world->host(2).boot();
  world->start(2);
  within(*world, 60s, "in sync", [&] { return world->converged(); });
  world->run_for(10s);
  CHECK(world->host(2).engine().starts() == starts);
  for (const size_t host : {0, 1, 2}) {
    CHECK_FALSE(has(*world, host, "service/goes"));
    CHECK_FALSE(has(*world, host, "secret/word"));
  }
  CHECK(status_says(*world, 2, "ignores secret word, service goes and service own"));
  restore_conflict(*world, 2, "service/own");
  within(*world, 10s, "it runs", [&] { return world->runs_exactly("own", 1); });
  CHECK(world->running_count("goes") == 0);
  sound(*world);
}

TEST_CASE("sim: a removal that an older release forgot: what runs stays until a user chooses") {
  auto world = with_forgotten_removal(798);
  const auto on_last = [&](const std::string& service) {
    return std::ranges::count_if(world->host(2).engine().running(), [&](const ContainerInfo* one) {
      return one->slot.service == service;
    });
  };
  const auto running = on_last("goes");
  REQUIRE(running > 0);
  world->start(2);
  world->run_for(70s);
  CHECK(on_last("goes") == running);
  CHECK(on_last("own") == 1);
  CHECK(status_says(*world, 2, "does not accept service goes and service own"));
  for (const size_t host : {0, 1}) CHECK_FALSE(has(*world, host, "service/goes"));
  for (const size_t host : {0, 1, 2}) CHECK_FALSE(has(*world, host, "secret/word"));

  restore_conflict(*world, 2, "service/own");
  REQUIRE(world->remove(2, "goes").result);
  within(*world, 60s, "in sync", [&] { return world->converged(); });
  within(*world, 20s, "as chosen",
         [&] { return world->runs_exactly("own", 1) && world->running_count("goes") == 0; });
  for (const size_t host : {0, 1, 2}) {
    CHECK(has(*world, host, "service/own"));
    CHECK_FALSE(status_says(*world, host, "service"));
  }
  sound(*world);
}

TEST_CASE("sim: the service of a joining host that has lost its name is restored on its own data") {
  World world(799, 2);
  for (const char* checker : {"storage", "slots", "stops", "starts"}) world.stop_watching(checker);
  world.net().isolate(1, 2);
  world.start_all();
  world.run_for(5s);
  for (const size_t host : {0, 1}) {
    REQUIRE(
        world
            .ask(host, CreateService{R"({"Name":"web","EndpointSpec":{"Ports":[{"TargetPort":80,)"
                                     R"("PublishedPort":80}]},"TaskTemplate":{"ContainerSpec":)"
                                     R"({"Image":"nginx"}}})"})
            .result);
    world.run_for(1s);
  }
  REQUIRE(world.create(0, "stored", 1).result);
  world.run_for(5s);
  const Answer later = world.create(1, "stored", 1);
  REQUIRE(later.result);
  world.run_for(5s);
  world.net().heal_all();
  within(world, 30s, "in sync", [&] { return world.converged(); });
  world.run_for(10s);
  for (const ConflictEntry& conflict : world.host(0).node().conflicts())
    CHECK(conflict.key != "network/ingress");

  restore_conflict(world, 0, "service/stored");
  within(world, 20s, "it runs where its data is", [&] {
    return world.runs_exactly("stored", 1) &&
           world.running().at({"stored", 1, {}}) == std::vector<size_t>{1};
  });
  CHECK(world.host(1).node().catalog().services().at("stored")->id == *later.result);
  sound(world);
}

TEST_CASE("sim: back after 40 days: what was deleted stays so, what is new is there") {
  for (uint64_t seed = 790; seed < 794; ++seed) {
    auto world = settled(seed, 5);
    REQUIRE(world->create(0, "stays", 5).result);
    REQUIRE(world->create(1, "goes", 5).result);
    within(*world, 10s, "both run",
           [&] { return world->runs_exactly("stays", 5) && world->runs_exactly("goes", 5); });
    world->run_for(5s);
    world->host(4).kill_agent();  // its containers run on
    within(*world, 20s, "known dead", [&] {
      return !world->host(0).node().membership().find(world->host(4).id())->present();
    });
    REQUIRE(world->remove(2, "goes").result);
    world->run_for(5s);
    REQUIRE(world->create(3, "new", 4).result);
    days_pass(*world, 40);
    world->run_for(65s);  // agents tidy up once a minute
    world->start(4);
    within(*world, 30s, "it is in step", [&] { return world->converged(); });
    within(*world, 60s, "all runs as asked", [&] {
      return world->running_count("goes") == 0 && world->runs_exactly("stays", 5) &&
             world->runs_exactly("new", 4);
    });
    for (size_t i = 0; i < 5; ++i) {
      CHECK(world->host(i).node().documents().removed(service_key("goes")));
      CHECK(world->host(i).node().conflicts().empty());
    }
    sound(*world);
  }
}

TEST_CASE("sim: what was made alone during the 40 days stays") {
  auto world = settled(795, 4);
  REQUIRE(world->create(0, "goes", 2).result);
  world->run_for(5s);
  world->net().isolate(3, 4);
  world->run_for(5s);
  REQUIRE(world->create(3, "alone", 1).result);
  REQUIRE(world->remove(0, "goes").result);
  world->run_for(2s);
  days_pass(*world, 40);
  world->run_for(70s);
  REQUIRE(world->create(3, "late", 1).result);
  world->run_for(2s);
  world->net().heal_all();
  within(*world, 60s, "in step", [&] { return world->converged(); });
  world->run_for(10s);
  for (size_t i = 0; i < 4; ++i) {
    const Node& node = world->host(i).node();
    CHECK(node.documents().find(service_key("goes")) == nullptr);
    CHECK(node.documents().find(service_key("late")) != nullptr);
    CHECK(node.documents().find(service_key("alone")) != nullptr);
    CHECK(node.conflicts().empty());
  }
  sound(*world);
}

TEST_CASE(
    "sim: an edit at a host whose clock is a day ahead counts, also once its clock is right") {
  auto world = settled(796, 4);
  REQUIRE(world->create(0, "web", 4).result);
  within(*world, 10s, "web runs", [&] { return world->runs_exactly("web", 4); });
  world->host(3).kill_agent();
  world->host(3).clocks().wall_offset_ms += kDay;
  world->run_for(1s);
  world->start(3);
  world->run_for(10s);
  REQUIRE(world->scale(3, "web", 6).result);
  within(*world, 10s, "as asked there", [&] { return world->runs_exactly("web", 6); });
  world->host(3).kill_agent();
  world->host(3).clocks().wall_offset_ms -= kDay;
  world->start(3);
  within(*world, 60s, "in step", [&] { return world->converged(); });
  REQUIRE(world->scale(1, "web", 3).result);
  within(*world, 20s, "as last asked", [&] { return world->runs_exactly("web", 3); });
  sound(*world);
}

}  // namespace kith::sim
