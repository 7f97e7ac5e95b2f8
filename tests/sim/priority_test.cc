#include "failover/forecast.h"
#include "people.h"
#include "scenario.h"

namespace kith::sim::priority_test {
namespace {

void run_on(World& world, const std::string& spec, const std::string& name, size_t host) {
  std::string preferring = spec;
  preferring.insert(preferring.find("\"io.kith.priority\""),
                    R"("io.kith.prefer":"node.hostname==)" + world.host(host).name() + "\",");
  REQUIRE(world.ask(host, CreateService{preferring}).result);
  within(world, 10s, name + " runs", [&] {
    return world.running()[{name, 1, {}}] == std::vector{host};
  });
}

std::string error_of(World& world, size_t host, const std::string& name) {
  for (const TaskRecord& task : world.host(host).node().tasks())
    if (task.slot.service == name && task.state == TaskState::kPending) return task.error;
  return {};
}

TEST_CASE("sim: an important task takes the room of another, which says why and returns") {
  auto world = settled(1101, 3);
  run_on(*world, people::ranked_spec("stored", 1, 0, 6), "stored", 0);
  run_on(*world, people::ranked_spec("s0", 1, 20, 6), "s0", 1);
  run_on(*world, people::ranked_spec("s1", 1, 10, 6), "s1", 2);
  world->run_for(5s);

  const Node& viewer = world->host(1).node();
  const FailoverInput input = viewer.failover_input();
  const std::vector<TaskFate> fates = HostLoss(input).without(world->host(2).id());
  REQUIRE(fates.size() == 2);
  CHECK(fates[0].to == world->host(0).id());
  CHECK(fates[1].reason.text() ==
        "stops on n1 for s1, which is more important, and waits for room");

  world->host(2).crash();
  within(*world, 20s, "s1 has taken over", [&] {
    return world->running()[{"s1", 1, {}}] == std::vector<size_t>{0} &&
           world->running_count("stored") == 0;
  });
  world->run_for(5s);
  CHECK(error_of(*world, 1, "stored").ends_with("no room beside s1, which is more important"));

  world->host(2).boot();
  world->start(2);
  within(*world, 200s, "it has returned", [&] {
    return world->running()[{"stored", 1, {}}] == std::vector<size_t>{0};
  });
  CHECK(world->runs_exactly("s1", 1));
  sound(*world);
}

TEST_CASE("sim: nothing stops for an important service whose image is missing") {
  auto world = settled(1102, 1);
  REQUIRE(world->ask(0, CreateService{people::ranked_spec("s0", 1, 0, 6)}).result);
  within(*world, 10s, "it runs", [&] { return world->runs_exactly("s0", 1); });
  const std::string task = world->host(0).engine().running().at(0)->task_id;
  std::string spec = people::ranked_spec("s1", 1, 10, 6);
  spec.replace(spec.find("nginx"), 5, "missing");
  REQUIRE(world->ask(0, CreateService{spec}).result);
  world->run_for(120s);
  CHECK(world->host(0).engine().running().at(0)->task_id == task);
  REQUIRE(world
              ->ask(0, UpdateService{.id = world->host(0).node().catalog().services().at("s1")->id,
                                     .expected_index = index_of(world->host(0).node().documents(),
                                                                service_key("s1")),
                                     .spec_json = people::ranked_spec("s1", 1, 10, 6)})
              .result);
  within(*world, 20s, "the corrected one runs", [&] { return world->runs_exactly("s1", 1); });
  CHECK(world->running_count("s0") == 0);
  sound(*world);
}

}  // namespace
}  // namespace kith::sim::priority_test
