// Services of which a person says where they go on.

#include "scenario.h"

namespace kith::sim::manual_test {
namespace {

std::string create(const std::string& mode) {
  return R"({"Name":"db","Labels":{"io.kith.failover":"manual"},)"
         R"("TaskTemplate":{"ContainerSpec":{"Image":"pg"}},"Mode":)" +
         mode + "}";
}

size_t host_of(const World& world) {
  const auto running = world.running();
  REQUIRE(running.size() == 1);
  REQUIRE(running.begin()->second.size() == 1);
  return running.begin()->second[0];
}

Status move(World& world, size_t to, uint32_t slot = 1) {
  Status out;
  world.host(to).take([&](Node& node, Now now, NodeEffects&) {
    out = node.take_over({"db", slot, {}}, now);
  });
  return out;
}

/// Where the service's only copy has come to run.
size_t started(World& world) {
  REQUIRE(world.ask(0, CreateService{create(R"({"Replicated":{"Replicas":1}})")}).result);
  within(world, 5s, "it runs", [&] { return world.runs_exactly("db", 1); });
  world.run_for(10s);
  return host_of(world);
}

bool runs_on(const World& world, size_t host) {
  return world.runs_exactly("db", 1) && !world.host(host).engine().running().empty();
}

/// What `docker service ps` says of it, as `host` sees it.
std::string error(const World& world, size_t host) {
  const auto tasks = world.host(host).node().tasks();
  const auto pending = std::ranges::find(tasks, TaskState::kPending, &TaskRecord::state);
  return pending == tasks.end() ? "" : pending->error;
}

}  // namespace

TEST_CASE("sim: a manual slot of a lost host waits for a person, and goes where that says") {
  auto world = settled(70, 4);
  const size_t lost = started(*world);
  CHECK_FALSE(move(*world, lost));  // it runs there
  world->host(lost).crash();
  world->run_for(60s);
  CHECK(world->running_count("db") == 0);

  std::vector<size_t> others;  // the one that is named goes last
  for (const size_t i : world->live()) {
    const std::string said = error(*world, i);
    CHECK(said == error(*world, world->live()[0]));
    CHECK(said.starts_with("waits for " + world->host(lost).name() + "; `kith move db.1 "));
    const bool named = said.find("db.1 " + world->host(i).name() + "`") != said.npos;
    others.insert(named ? others.end() : others.begin(), i);
    CHECK(world->host(i).node().explain({"db", 1, {}})->verdict == "db.1 " + said);
  }
  REQUIRE(move(*world, others[0]));
  within(*world, 10s, "it runs elsewhere", [&] { return runs_on(*world, others[0]); });
  world->host(lost).boot();
  world->start(lost);
  world->run_for(30s);
  CHECK(runs_on(*world, others[0]));

  REQUIRE(move(*world, others[1]));
  within(*world, 20s, "it moves while it runs", [&] { return runs_on(*world, others[1]); });
  world->host(others[1]).crash();
  world->run_for(10s);
  CHECK(error(*world, lost).starts_with("waits for " + world->host(others[1]).name() + ";"));
  REQUIRE(move(*world, others[2]));
  within(*world, 10s, "it runs where it was said to", [&] { return runs_on(*world, others[2]); });
  sound(*world);
}

TEST_CASE("sim: a manual slot stays on its host while Docker is away there") {
  auto world = settled(72, 4);
  const size_t host = started(*world);
  for (const Duration away : {2s, 40s}) {
    world->host(host).engine().stop_engine();
    world->run_for(away);
    CHECK(world->running_count("db") == 0);
    world->host(host).engine().start_engine();
    within(*world, 20s, "it runs there again", [&] { return runs_on(*world, host); });
    world->run_for(20s);
    CHECK(runs_on(*world, host));
  }
  sound(*world);
}

TEST_CASE("sim: a manual job that a lost host ran goes on where a person says") {
  auto world = settled(71, 3);
  REQUIRE(
      world->ask(0, CreateService{create(R"({"ReplicatedJob":{"TotalCompletions":1}})")}).result);
  within(*world, 5s, "it runs", [&] { return world->running_count("db") == 1; });
  world->run_for(5s);
  const size_t lost = host_of(*world);
  world->host(lost).crash();
  world->run_for(30s);
  CHECK(world->running_count("db") == 0);
  REQUIRE(move(*world, world->live()[0], 0));
  within(*world, 10s, "it runs elsewhere", [&] { return world->running_count("db") == 1; });
  sound(*world);
}

TEST_CASE("sim: a slot can be moved to any of many hosts, however far down the line") {
  auto world = settled(77, 24);
  const size_t first = started(*world);
  for (size_t to = 0; to < world->size(); ++to)
    if (to != first) CHECK(move(*world, to));
}

TEST_CASE("sim: a manual slot that was moved off a lost host outlasts starts that fail") {
  auto world = settled(77, 3);
  const size_t lost = started(*world);
  const size_t to = (lost + 1) % 3;
  world->host(lost).crash();
  world->run_for(20s);
  REQUIRE(move(*world, to));
  world->run_for(20s);
  FakeEngine& engine = world->host(to).engine();
  engine.set_start_fault("no space left on device");
  engine.exit(engine.running().at(0)->task_id, 1);
  world->run_for(20s);
  engine.set_start_fault({});
  within(*world, 60s, "it runs again", [&] { return runs_on(*world, to); });
  sound(*world);
}

}  // namespace kith::sim::manual_test
