// When a task starts, and how long it may take.

#include "reconcile_bench.h"

namespace kith::test {

using namespace std::chrono_literals;

TEST_CASE("reconciler: a stack's task that was never healthy gets its progress deadline") {
  Bench bench;
  bench.doc.spec.labels["com.docker.stack.namespace"] = "shop";
  bench.up();
  bench.facts.target = Bench::me();
  bench.update();
  const std::string id = bench.sent<StartTask>().at(0).task_id;
  bench.tell(TaskProgress{id, TaskState::kRunning, "started", "c", 1, Health::kStarting, {}});
  bench.tell(TaskHealth{id, Health::kUnhealthy});
  bench.pass(9min);
  REQUIRE(bench.reconciler.tasks().size() == 1);
  CHECK(bench.reconciler.tasks()[0].health == Health::kStarting);
  CHECK(bench.reconciler.tasks()[0].failing_check);
  SUBCASE("it misses the deadline") {
    bench.pass(1min);
  }
  SUBCASE("it comes up, and fails later") {
    bench.tell(TaskHealth{id, Health::kHealthy});
    bench.pass(1h);
    CHECK(bench.sent<StopTask>().empty());
    CHECK_FALSE(bench.reconciler.tasks()[0].failing_check);
    bench.tell(TaskHealth{id, Health::kUnhealthy});
  }
  CHECK(bench.sent<StopTask>().size() == 1);
}

TEST_CASE("reconciler: a slot that had ended under Swarm runs when Swarm would run it") {
  Bench bench;
  const auto begin = [&](const char* ended) {
    bench.doc.spec.labels["kith.swarm.ended"] = ended;
    bench.up();
    bench.facts.target = Bench::me();
    bench.update();
    CHECK(bench.sent<StartTask>().empty());
  };
  SUBCASE("after an update of its task") {
    bench.doc.spec.restart.condition = RestartCondition::kNone;
    begin("1=complete");
    REQUIRE(bench.effects.publish.size() == 1);
    CHECK(bench.effects.publish[0].state == TaskState::kComplete);
    bench.pass(1h);
    CHECK(bench.effects.publish.empty());
    bench.roll(Generation{1} << 32);
  }
  SUBCASE("after the rest of its restart delay") {
    bench.doc.spec.restart.delay = 24h;
    begin("1=3600");
    bench.pass(59min);
    CHECK(bench.sent<StartTask>().empty());
    bench.pass(2min);
  }
  CHECK(bench.sent<StartTask>().size() == 1);
}

TEST_CASE("reconciler: the host of a slot's last run has the first turn for the next") {
  Bench bench;
  bench.doc.spec.restart.condition = RestartCondition::kNone;
  bench.doc.spec.labels["kith.swarm.ended"] = "1=complete";
  bench.up();
  bench.facts.target = Bench::me();
  bench.facts.place = 0;
  bench.update();
  bench.facts.target.key[0] = 2;
  bench.facts.place = 1;
  bench.roll(Generation{1} << 32);
  CHECK(bench.sent<StartTask>().size() == 1);
}

TEST_CASE("reconciler: the others wait one turn longer, for the record of that run") {
  for (const uint32_t place : {0U, 1U})
    for (const std::string_view last : {"periodic", "one-shot", "no record"}) {
      CAPTURE(place);
      CAPTURE(last);
      Bench bench;
      bench.up();
      TaskRecord ended;
      ended.id = "ended";
      ended.slot = bench.slot;
      ended.service_id = bench.doc.id;
      ended.generation = bench.doc.generation;
      ended.node.key[0] = 2;
      ended.state = TaskState::kComplete;
      ended.desired = TaskState::kShutdown;
      if (last != "no record") bench.peers = {std::make_shared<const TaskRecord>(ended)};
      if (last == "one-shot")
        bench.doc.spec.restart.condition = RestartCondition::kNone;
      else
        bench.doc.spec.restart.delay = 1h;
      bench.facts.target = place == 0 ? Bench::me() : ended.node;
      bench.facts.place = place;
      if (last == "periodic")
        bench.update();
      else
        bench.roll(2);
      CHECK(bench.sent<StartTask>().empty());
      bench.pass(place * kTakeoverStep);
      CHECK(bench.sent<StartTask>().empty());
      CHECK(bench.reconciler.next_deadline() == bench.now + kTakeoverStep);
      bench.pass(kTakeoverStep);
      CHECK(bench.sent<StartTask>().size() == 1);
    }
}

TEST_CASE("reconciler: a duplicate counts towards the replicas that a node may have") {
  Bench bench;
  bench.doc.spec.replicas = 2;
  bench.doc.spec.max_replicas_per_node = 1;
  const std::string duplicate = bench.run();
  bench.slot.index = 2;  // placement has seated the first slot on another host
  bench.update();
  CHECK(bench.sent<StartTask>().empty());
  bench.slot.index = 1;
  bench.facts.evicted = true;
  bench.update();
  CHECK(bench.reconciler.tasks().at(0).desired == TaskState::kShutdown);
  bench.slot.index = 2;
  bench.facts.evicted = false;
  bench.update();
  CHECK(bench.sent<StartTask>().size() == 1);
}

TEST_CASE("reconciler: a task waits for its dependency, for a bounded time") {
  Bench bench;
  ServiceDoc& db = bench.others.emplace_back();
  db.name = db.id = "db";
  const auto depend = [&](const std::string& label) {
    bench.doc.spec =
        *parse_service_spec(R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"i"}},)"
                            R"("Labels":{"kith.depends-on":")" +
                            label + R"("}})");
  };
  const auto db_is = [&](TaskState state, Health health) {
    TaskRecord task;
    task.slot = {"db", 1, {}};
    task.id = task.service_id = "db";
    task.generation = 1;
    task.node.key[0] = 2;
    task.state = state;
    task.health = health;
    bench.peers = {std::make_shared<const TaskRecord>(task)};
    bench.update();
  };
  const auto waits = [&] {
    return bench.reconciler.tasks().at(0).message == "waiting for db (depends_on)";
  };
  depend("removed,db:healthy");
  bench.up();
  bench.facts.target = Bench::me();
  bench.update();
  CHECK(waits());
  SUBCASE("healthy") {
    db_is(TaskState::kRunning, Health::kStarting);
    bench.pass(9min);
    CHECK(waits());
    SUBCASE("in time") {
      db_is(TaskState::kRunning, Health::kHealthy);
    }
    SUBCASE("never") {
      bench.pass(1min);
    }
  }
  SUBCASE("started") {
    depend("db");
    db_is(TaskState::kRunning, Health::kStarting);
  }
  SUBCASE("completed") {
    depend("db:completed");
    db.spec.restart.condition = RestartCondition::kNone;
    db_is(TaskState::kRunning, Health::kNone);
    CHECK(waits());
    db_is(TaskState::kComplete, Health::kNone);
  }
  SUBCASE("an update stops nothing meanwhile") {
    db_is(TaskState::kRunning, Health::kHealthy);
    const std::string id = bench.sent<StartTask>().at(0).task_id;
    bench.running(id);
    db_is(TaskState::kRunning, Health::kStarting);
    bench.roll(2);
    CHECK(healthy(bench.reconciler.tasks().at(0)));
    db_is(TaskState::kRunning, Health::kStarting);
    CHECK(bench.sent<PrepareImage>().empty());  // it has been fetched
    db_is(TaskState::kRunning, Health::kHealthy);
    CHECK_FALSE(healthy(bench.reconciler.tasks().at(0)));
    bench.tell(TaskGone{id, 0});
  }
  SUBCASE("scaled to zero") {
    db.spec.replicas = 0;
    bench.update();
  }
  SUBCASE("it stays down, and a restart does not wait again") {
    bench.pass(1min);
    const std::string id = bench.sent<StartTask>().at(0).task_id;
    bench.running(id);
    bench.tell(TaskExited{id, 1, false, {}});
  }
  CHECK(bench.sent<StartTask>().size() == 1);
}

}  // namespace kith::test
