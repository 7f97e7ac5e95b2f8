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

}  // namespace kith::test
