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

ContainerInfo with_anonymous_volume(Term term, ContainerStatus status, bool exclusive = true) {
  ContainerInfo found = Bench::container("old", term, status);
  found.volumes = {{"/data", "key", "name", exclusive}};
  return found;
}

TEST_CASE("reconcile: a slot with an anonymous volume waits a limited time for Docker") {
  for (const bool exits_first : {false, true}) {
    for (const bool returns : {false, true}) {
      CAPTURE(exits_first);
      Bench b;
      b.facts.target = Bench::me();
      b.up({with_anonymous_volume(1, ContainerStatus::kRunning)});
      b.update();
      if (exits_first) b.tell(TaskExited{"old", 1, false, ""});
      b.tell(EngineDown{"stopped", {}});
      b.pass(kEngineWait - std::chrono::seconds(1));
      b.tell(EngineDown{"still stopped", {}});
      REQUIRE(b.reconciler.tasks().size() == 1);
      CHECK(present(b.reconciler.tasks()[0]));
      CHECK(b.reconciler.next_deadline() == b.now + std::chrono::seconds(1));
      if (returns) {
        b.up({with_anonymous_volume(1, ContainerStatus::kExited)});
        CHECK(b.sent<StartTask>().size() == 1);
      }
      b.pass(std::chrono::seconds(1));
      CHECK(b.reconciler.tasks().empty() == !returns);
    }
  }
}

TEST_CASE("reconcile: after a boot, a slot returns to its anonymous volume unless it failed over") {
  struct Case {
    const char* name;
    Term other_term;
    int64_t other_age_ms;
    bool exclusive;
    bool may_stay;
    bool returns;
    uint32_t other_failures = 0;
  };
  for (const Case& one : {Case{"the other host booted first", 1, 60'000, true, true, true},
                          Case{"it has crashed there since", 7, 60'000, true, true, true, 6},
                          Case{"a failover", 4, 60'000, true, true, false},
                          Case{"it has long run there", 1, kBootSpread.count(), true, true, false},
                          Case{"no local data", 1, 60'000, false, true, false},
                          Case{"this host is drained", 1, 60'000, true, false, false}}) {
    CAPTURE(std::string(one.name));
    Bench b;
    TaskRecord other;
    other.id = "other";
    other.slot = b.slot;
    other.service_id = b.doc.id;
    other.generation = b.doc.generation;
    other.node.key[0] = 2;
    other.state = TaskState::kRunning;
    other.term = one.other_term;
    other.failures = one.other_failures;
    other.held_since.ms = 1'000'000;
    b.peers = {std::make_shared<const TaskRecord>(other)};
    b.update();  // it syncs before Docker has listed its containers
    b.tell(EngineUp{});
    b.reconciler.handle(
        Inventory{{with_anonymous_volume(3, ContainerStatus::kExited, one.exclusive)}},
        {b.now, {other.held_since.ms + one.other_age_ms}}, b.effects);
    b.facts.target = other.node;
    b.facts.contested = one.may_stay;
    b.update();
    b.pass(std::chrono::seconds(30));
    std::vector<TaskRecord> tasks = b.reconciler.tasks();
    std::erase_if(tasks, [](const TaskRecord& task) { return !present(task); });
    REQUIRE(tasks.size() == size_t{one.returns});
    if (!one.returns) continue;
    CHECK(b.reconciler.starting(tasks[0].id));
    CHECK(tasks[0].moving);
    CHECK(outranks(tasks[0], other));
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
