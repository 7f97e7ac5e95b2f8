// Updates that fail: they stop or go back by themselves, whoever sees it and whoever is away.

#include "engine/rollout.h"
#include "scenario.h"

namespace kith::sim::rollout_test {
namespace {

const ServiceDoc& doc(const World& world, size_t host, const std::string& name) {
  return *world.host(host).node().catalog().services().at(name);
}

std::string state(const World& world, size_t host, const std::string& name) {
  const Catalog& catalog = world.host(host).node().catalog();
  const ServiceDoc& service = *catalog.services().at(name);
  return std::string(to_string(rollout_state(service, catalog.rollout_of(service), {})));
}

bool all_say(const World& world, const std::string& name, const std::string& what) {
  const auto live = world.live();
  return std::all_of(live.begin(), live.end(),
                     [&](size_t host) { return state(world, host, name) == what; });
}

size_t running_of(const World& world, const std::string& image) {
  size_t count = 0;
  for (const size_t host : world.live())
    for (const ContainerInfo* container : world.host(host).engine().running())
      count += container->image == image ? 1 : 0;
  return count;
}

}  // namespace

TEST_CASE("sim: an update to an image that no host can fetch stops no replica") {
  auto world = settled(31, 3);
  REQUIRE(world->create(0, "s3", 3, "image:1").result);
  within(*world, 5s, "it runs", [&] { return world->runs_exactly("s3", 3); });
  world->run_for(10s);
  REQUIRE(world->set_image(1, "s3", "missing:1").result);
  within(*world, 10s, "it pauses", [&] {
    REQUIRE(running_of(*world, "image:1") == 3);
    return all_say(*world, "s3", "paused");
  });
  world->run_for(60s);
  CHECK(running_of(*world, "image:1") == 3);
}

TEST_CASE("sim: an update that fails goes back by itself, and no more than its batch was down") {
  for (const char* name : {"s1", "s2"}) {
    auto world = settled(31, 4);
    REQUIRE(world->create(0, name, 6, "image:1").result);
    within(*world, 5s, "it runs", [&] { return world->runs_exactly(name, 6); });
    world->run_for(10s);
    REQUIRE(world->set_image(3, name, "bad:1").result);
    size_t fewest = 6;
    within(*world, 60s, "rolled back", [&] {
      fewest = std::min(fewest, running_of(*world, "image:1"));
      return all_say(*world, name, "rollback_completed");
    });
    CHECK(fewest >= (std::string(name) == "s2" ? 5U : 4U));
    CHECK(running_of(*world, "image:1") == 6);
    for (size_t host = 0; host < 4; ++host) {
      CHECK(doc(*world, host, name).rollout.step == 1);
      CHECK(world->host(host).node().documents().conflicts().empty());
    }
    sound(*world);
  }
}

TEST_CASE("sim: an update that fails pauses, and another one takes over from there") {
  auto world = settled(32, 4);
  REQUIRE(world->create(0, "s3", 6, "image:1").result);
  within(*world, 5s, "it runs", [&] { return world->runs_exactly("s3", 6); });
  world->run_for(10s);
  REQUIRE(world->set_image(1, "s3", "bad:1").result);
  within(*world, 30s, "paused", [&] { return all_say(*world, "s3", "paused"); });
  world->run_for(60s);
  CHECK(all_say(*world, "s3", "paused"));
  CHECK(running_of(*world, "image:1") >= 4);
  REQUIRE(world->set_image(2, "s3", "image:2").result);
  within(*world, 60s, "completed", [&] { return all_say(*world, "s3", "completed"); });
  CHECK(running_of(*world, "image:2") == 6);
  world->run_for(30s);
  CHECK(all_say(*world, "s3", "completed"));
  sound(*world);
}

TEST_CASE("sim: whoever dies in the middle of an update changes nothing of its end") {
  for (size_t victim = 0; victim < 4; ++victim) {
    for (const char* image : {"image:2", "bad:1"}) {
      auto world = settled(33 + victim, 4);
      REQUIRE(world->create(0, "s1", 8, "image:1").result);
      within(*world, 5s, "it runs", [&] { return world->runs_exactly("s1", 8); });
      world->run_for(10s);
      REQUIRE(world->set_image((victim + 1) % 4, "s1", image).result);
      world->run_for(std::chrono::seconds(2 + 3 * static_cast<int>(victim)));
      world->host(victim).crash();
      const bool good = image[0] == 'i';
      within(*world, 120s, "the same end",
             [&] { return all_say(*world, "s1", good ? "completed" : "rollback_completed"); });
      within(*world, 30s, "each slot once", [&] { return world->runs_exactly("s1", 8); });
      CHECK(running_of(*world, good ? "image:2" : "image:1") == 8);
      sound(*world);
    }
  }
}

TEST_CASE("sim: a rollback and somebody's edit at one time: the edit wins, and nobody lost one") {
  auto world = settled(40, 4);
  REQUIRE(world->create(0, "s1", 4, "image:1").result);
  within(*world, 5s, "it runs", [&] { return world->runs_exactly("s1", 4); });
  world->run_for(10s);
  REQUIRE(world->set_image(0, "s1", "bad:1").result);
  world->run_for(200ms);
  world->net().partition({3}, 4);
  within(*world, 30s, "rolled back there", [&] { return doc(*world, 0, "s1").rollout.step == 1; });
  REQUIRE(world->set_image(3, "s1", "image:3").result);
  world->net().rejoin({3}, 4);
  within(*world, 120s, "the edit everywhere",
         [&] { return all_say(*world, "s1", "completed") && running_of(*world, "image:3") == 4; });
  for (size_t host = 0; host < 4; ++host) {
    CHECK(doc(*world, host, "s1").spec.image == "image:3");
    CHECK(world->host(host).node().documents().conflicts().empty());
  }
  sound(*world);
}

TEST_CASE(
    "sim: while an update is paused, the spec before it is tried again where it was refused") {
  auto world = settled(68, 1);
  REQUIRE(world->create(0, "s3", 1).result);
  world->run_for(20s);
  world->host(0).engine().set_start_fault("no space left on device");
  REQUIRE(world->set_image(0, "s3", "next").result);
  world->run_for(20s);
  REQUIRE(world->running_count("s3") == 0);
  world->host(0).engine().set_start_fault({});
  within(*world, 30s, "it runs", [&] { return world->runs_exactly("s3", 1); });
  sound(*world);
}

TEST_CASE("sim: the back-off of a crash loop ends with the update that mends it") {
  auto world = settled(69, 1);
  REQUIRE(world->create(0, "web", 1, "bad:1").result);
  world->run_for(6min);
  for (const char* image : {"mended", "next"}) {
    REQUIRE(world->set_image(0, "web", image).result);
    world->run_for(15s);
    CHECK(world->host(0).engine().running().at(0)->image == image);
  }
  sound(*world);
}

}  // namespace kith::sim::rollout_test
