// What the reconciler does to protect a service's containers and data.

#include "reconcile_bench.h"

namespace kith::test {
namespace {

TEST_CASE("reconcile: start-first becomes stop-first only for a task with an anonymous volume") {
  for (const bool exclusive : {false, true}) {
    for (const bool adopted : {false, true}) {
      CAPTURE(exclusive);
      CAPTURE(adopted);
      Bench b;
      b.doc.spec.update.start_first = true;
      TaskProgress old;
      if (adopted) {
        old.task_id = "old";
        ContainerInfo found = Bench::container("old", 1, ContainerStatus::kRunning);
        found.volumes = {{"/data", "key", "name", exclusive}};
        b.up({found});
        b.facts.target = Bench::me();
      } else {
        old.task_id = b.run();
        old.state = TaskState::kRunning;
        old.exclusive_volumes = exclusive;
        b.tell(old);
      }
      b.roll(2);
      CHECK(b.sent<StartTask>().empty() == exclusive);
      if (!exclusive) continue;
      b.pass(std::chrono::seconds(1));
      CHECK(b.sent<StopTask>().size() == 1);
      b.tell(TaskGone{old.task_id, 0});
      CHECK(b.sent<StartTask>().size() == 1);
    }
  }
}

TEST_CASE("reconcile: the containers of an unreadable service are left alone") {
  Bench b;
  b.unreadable = true;
  SUBCASE("an outdated version is known") {}
  SUBCASE("no version is known") {
    b.removed = true;
  }
  b.update();
  b.up({Bench::container("runs", 2, ContainerStatus::kRunning),
        Bench::container("ended", 1, ContainerStatus::kExited)});
  CHECK(b.effects.commands.empty());
  b.tell(TaskHealth{"runs", Health::kUnhealthy});
  CHECK(b.effects.commands.empty());
  b.pass(std::chrono::minutes(1));
  CHECK(b.effects.commands.empty());
  b.tell(TaskExited{"runs", 1, false, ""});
  CHECK(b.effects.commands.empty());

  b.unreadable = false;
  b.removed = true;
  b.update();
  CHECK(b.sent<RemoveTask>().size() == 1);
}

}  // namespace
}  // namespace kith::test
