// How often and how soon a slot is started.

#include "scenario.h"

namespace kith::sim {
namespace {

uint64_t all_starts(const World& world) {
  uint64_t starts = 0;
  for (size_t i = 0; i < world.size(); ++i) starts += world.host(i).engine().starts();
  return starts;
}

}  // namespace

TEST_CASE("sim: a one-shot service runs once per change") {
  const auto spec = [](const std::string& image) {
    return R"({"Name":"migrate","TaskTemplate":{"RestartPolicy":{"Condition":"none"},)"
           R"("ContainerSpec":{"Image":")" +
           image + R"("}}})";
  };
  const auto world = settled(260, 3);
  REQUIRE(world->ask(0, CreateService{spec("once:1")}).result);
  world->run_for(30s);
  uint64_t changes = 1;
  for (const char* image : {"once:2", "once:3", "bad:4", "once:5"}) {
    auto edit = world->edit_of(0, "migrate", {}, image);
    REQUIRE(edit);
    std::get<UpdateService>(*edit).spec_json = spec(image);
    REQUIRE(world->ask(0, *edit).result);
    world->run_for(30s);
    INFO(world->story());
    REQUIRE(all_starts(*world) == ++changes);
  }
}

TEST_CASE("sim: a start that Docker refuses is retried at least every 15 s") {
  for (const size_t hosts : {1U, 3U}) {
    const auto world = settled(261, hosts);
    for (size_t i = 0; i < hosts; ++i) world->host(i).engine().set_start_fault("the share is down");
    REQUIRE(world->create(0, "web", 1).result);
    REQUIRE(world->create(0, "each", 1).result);
    world->run_for(4min);
    world->host(hosts - 1).engine().set_start_fault({});
    within(*world, 15s, "both run",
           [&] { return world->running_count("web") == 1 && world->running_count("each") == 1; });
    sound(*world);
  }
}

TEST_CASE("sim: a task that its live host never starts gets an error") {
  const auto world = settled(262, 2);
  world->host(1).engine().pace().answer = 10min;
  world->host(1).engine().stop_engine();
  world->host(1).engine().start_engine();  // it is up, but does not list its containers
  world->run_for(2min);
  REQUIRE(world->create(0, "each", 1).result);
  const auto error = [&] {
    const auto tasks = world->host(0).node().tasks();
    const auto pending = std::ranges::find(tasks, TaskState::kPending, &TaskRecord::state);
    REQUIRE(pending != tasks.end());
    return pending->error;
  };
  world->run_for(50s);
  CHECK(error().empty());
  world->run_for(15s);
  CHECK(error() == "n2 has not started it for over a minute; run `kith doctor` on n2");
}

}  // namespace kith::sim
