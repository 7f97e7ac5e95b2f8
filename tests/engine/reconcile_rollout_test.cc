// A slot's part in a rolling update.

#include "reconcile_bench.h"

using namespace kith;
using namespace kith::test;
using std::chrono::minutes;
using std::chrono::seconds;

namespace {

TaskExited exits(const std::string& id) {
  TaskExited event;
  event.task_id = id;
  event.exit_code = 3;
  return event;
}
TaskProgress progress(const std::string& id, TaskState state) {
  TaskProgress event;
  event.task_id = id;
  event.state = state;
  if (state == TaskState::kRunning) event.health = Health::kStarting;
  return event;
}

// `web.2` of two, one at a time, which runs generation 1 while `web.1` is updated first.
struct Second : Bench {
  Second() {
    slot.index = 2;
    doc.spec.replicas = 2;
    doc.spec_json = R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"nginx:1"}}})";
    id = run();
    doc.spec.image = "nginx:2";
    roll(2);
  }
  void first_is_stable() {
    rollout.stable.add({"web", 1, {}});
    update();
  }
  std::string id;
};

}  // namespace

TEST_CASE("reconciler: a stop-first update starts the new when the old is gone") {
  Bench bench;
  const std::string id = bench.run();
  bench.roll(2);
  CHECK(bench.reconciler.tasks().size() == 2);
  bench.pass(seconds(1));
  REQUIRE(bench.sent<StopTask>().size() == 1);
  bench.tell(TaskGone{.task_id = id});
  REQUIRE(bench.sent<StartTask>().size() == 1);
  CHECK(bench.sent<StartTask>()[0].generation == 2);
  bench.running(bench.sent<StartTask>()[0].task_id);
  CHECK_FALSE(bench.reconciler.tasks()[0].stable);
  CHECK(bench.reconciler.rollout_notes().empty());
  bench.pass(seconds(5));
  CHECK(bench.reconciler.tasks()[0].stable);
  const auto notes = bench.reconciler.rollout_notes();
  REQUIRE(notes.size() == 1);
  CHECK((notes[0].stable && notes[0].rollout == bench.doc.rollout));
}

TEST_CASE("reconciler: a stop-first update keeps the old task while the image downloads") {
  Bench bench;
  bench.has_images = false;
  const std::string old = bench.run();
  bench.roll(2);
  const std::string fetch = bench.sent<PrepareImage>().at(0).task_id;
  bench.tell(progress(fetch, TaskState::kPreparing));
  CHECK(bench.effects.publish.at(0).desired == TaskState::kReady);
  bench.synced = false;
  bench.update();
  CHECK(bench.effects.commands.empty());
  bench.synced = true;
  bench.update();
  bench.pass(minutes(60));
  CHECK(bench.effects.commands.empty());
  CHECK(healthy(bench.reconciler.tasks().at(0)));
  SUBCASE("it arrives") {
    bench.tell(progress(fetch, TaskState::kReady));
    CHECK_FALSE(healthy(bench.reconciler.tasks().at(0)));
  }
  SUBCASE("the old task crashes meanwhile, and restarts") {
    bench.tell(exits(old));
    CHECK(bench.sent<StopTask>().empty());
    const StartTask restart = bench.sent<StartTask>().at(0);
    CHECK(restart.generation == 1);
    bench.running(restart.task_id);
    bench.tell(progress(fetch, TaskState::kReady));
    CHECK(bench.reconciler.tasks().back().generation == 2);
  }
  SUBCASE("a rollback cancels it") {
    bench.roll(1, true);
    CHECK(bench.sent<StopTask>().at(0).task_id == fetch);
    CHECK(healthy(bench.reconciler.tasks().at(0)));
  }
  SUBCASE("another update needs its own image") {
    bench.roll(3);
    CHECK(bench.sent<PrepareImage>().size() == 1);
    ReconcileEffects late;
    bench.reconciler.handle(progress(fetch, TaskState::kReady), bench.clock(), late);
    CHECK(healthy(bench.reconciler.tasks().at(0)));
  }
  SUBCASE("Docker goes down") {
    bench.tell(EngineDown{.reason = "refused", .running = {old}});
    CHECK(bench.reconciler.rollout_notes().empty());
  }
  CHECK(bench.effects.retract == std::vector{fetch});
}

TEST_CASE("reconciler: an image that cannot be fetched fails the update and stops nothing") {
  Bench bench;
  bench.has_images = false;
  const std::string old = bench.run();
  bench.roll(2);
  bench.tell(TaskFailed{bench.sent<PrepareImage>().at(0).task_id, TaskState::kPreparing, "denied"});
  CHECK(bench.effects.commands.empty());
  CHECK(bench.reconciler.rollout_notes().at(0).failure.error == "denied");
  CHECK(bench.reconciler.history().at(0).state == TaskState::kRejected);
  CHECK(healthy(bench.reconciler.tasks().at(0)));
  bench.rollout.failed.add(bench.slot);
  SUBCASE("while it is paused, a restart runs the old version") {
    bench.update();
    bench.pass(minutes(60));
    CHECK(bench.effects.commands.empty());
    bench.tell(exits(old));
    CHECK(bench.sent<StartTask>().at(0).generation == 1);
  }
  SUBCASE("the old task's restart policy still applies") {
    bench.doc.spec.restart.condition = RestartCondition::kNone;
    bench.update();
    bench.tell(exits(old));
    CHECK(bench.reconciler.tasks().empty());
  }
  SUBCASE("a resumed update tries at once") {
    bench.doc.rollout.stamp.value += 1;
    bench.update();
    CHECK(bench.sent<PrepareImage>().size() == 1);
  }
  SUBCASE("an update that continues tries again") {
    bench.doc.spec.update.on_failure = FailureAction::kContinue;
    bench.update();
    bench.tell(exits(old));
    CHECK(bench.sent<StartTask>().at(0).generation == 1);
    bench.pass(seconds(29));
    CHECK(bench.effects.commands.empty());
    bench.pass(seconds(1));
    CHECK(bench.sent<PrepareImage>().size() == 1);
  }
}

TEST_CASE("reconciler: after a boot, an update that continues without its image runs the old one") {
  Bench bench;
  bench.has_images = bench.synced = false;
  bench.doc.spec.update.on_failure = FailureAction::kContinue;
  bench.facts.target = Bench::me();
  bench.roll(2);
  bench.up({Bench::container("old", 1, ContainerStatus::kExited)});
  bench.synced = true;
  bench.update();
  const auto next_start = [&] {
    for (int i = 0; i < 20 && bench.sent<StartTask>().empty(); ++i) bench.pass(seconds(1));
    return bench.sent<StartTask>().at(0);
  };
  const StartTask first = next_start();
  REQUIRE(first.generation == 2);
  const TaskFailed denied{first.task_id, TaskState::kPreparing, "denied"};
  SUBCASE("until the image arrives") {
    bench.tell(denied);
    const StartTask old = next_start();
    CHECK(old.generation == 1);
    bench.running(old.task_id);
    bench.pass(seconds(30));
    bench.tell(progress(bench.sent<PrepareImage>().at(0).task_id, TaskState::kReady));
    CHECK(bench.reconciler.tasks().back().generation == 2);
  }
  SUBCASE("unless the new version has run") {
    bench.rollout.stable.add(bench.slot);
    bench.update();
    bench.tell(denied);
    CHECK(next_start().generation == 2);
  }
}

TEST_CASE("reconciler: a slot whose batch is not open runs the settled spec, its image too") {
  Second bench;
  CHECK(bench.reconciler.tasks().size() == 1);
  CHECK(bench.reconciler.rollout_notes().empty());
  bench.tell(TaskHealth{.task_id = bench.id, .health = Health::kUnhealthy});
  bench.tell(TaskGone{.task_id = bench.id});
  bench.pass(seconds(2));
  REQUIRE(bench.reconciler.tasks().size() == 1);
  CHECK(bench.reconciler.tasks()[0].generation == 1);
  CHECK(bench.reconciler.tasks()[0].image == "nginx:1");
  CHECK(bench.reconciler.rollout_notes().empty());  // no failure of the update

  // Once it is open, the new one takes its place.
  bench.first_is_stable();
  REQUIRE(bench.reconciler.tasks().size() == 2);
  CHECK(bench.reconciler.tasks()[1].generation == 2);
}

TEST_CASE(
    "reconciler: a batch that is open waits for the delay, and shuts on a failure meanwhile") {
  Second bench;
  bench.doc.spec.update.delay = seconds(30);
  bench.first_is_stable();
  const Instant opened = bench.now;
  SUBCASE("it wakes by itself") {
    for (int wakeups = 0; wakeups < 10 && bench.reconciler.tasks().size() < 2; ++wakeups) {
      const Instant next = bench.reconciler.next_deadline();
      REQUIRE(next != kNever);
      bench.pass(next - bench.now);
    }
    CHECK(bench.now == opened + seconds(30));
    CHECK(bench.reconciler.tasks().size() == 2);
  }
  SUBCASE("it is shut") {
    bench.pass(seconds(29));
    bench.rollout.failed.add({"web", 1, {}});
    bench.update();
    bench.pass(seconds(60));
    CHECK(bench.reconciler.tasks().size() == 1);
  }
}

TEST_CASE("reconciler: a failure heard while the old copy ends shuts what has not begun") {
  Second bench;
  bench.first_is_stable();
  REQUIRE(bench.reconciler.tasks().size() == 2);
  bench.pass(seconds(1));
  REQUIRE(bench.sent<StopTask>().size() == 1);
  bench.rollout.failed.add({"web", 1, {}});
  bench.update();
  bench.tell(TaskGone{.task_id = bench.id});
  REQUIRE(bench.sent<StartTask>().size() == 1);
  CHECK(bench.sent<StartTask>()[0].generation == 1);
  CHECK(bench.reconciler.tasks().back().image == "nginx:1");
}

TEST_CASE("reconciler: what ran once is not run again while its batch is shut") {
  Second bench;
  bench.doc.spec.restart.condition = RestartCondition::kNone;
  bench.update();
  TaskExited exit;
  exit.task_id = bench.id;
  SUBCASE("it did its work") {}
  SUBCASE("it failed") {
    exit.exit_code = 3;
    exit.error = "task: non-zero exit (3)";
  }
  bench.tell(exit);
  bench.pass(seconds(60));
  CHECK(bench.sent<StartTask>().empty());
  bench.first_is_stable();
  REQUIRE(bench.sent<StartTask>().size() == 1);
  CHECK(bench.sent<StartTask>()[0].generation == 2);
}

TEST_CASE("reconciler: what failed for good is a failure of the update, whatever its name is now") {
  Second bench;
  bench.doc.spec.restart.condition = RestartCondition::kNone;
  bench.first_is_stable();
  bench.pass(seconds(1));
  bench.tell(TaskGone{.task_id = bench.id});
  REQUIRE(bench.sent<StartTask>().size() == 1);
  const std::string fresh = bench.sent<StartTask>()[0].task_id;
  bench.running(fresh);
  bench.tell(exits(fresh));
  REQUIRE(bench.reconciler.rollout_notes().size() == 1);
  bench.doc.rollout.stamp = Stamp{999};
  bench.update();
  const auto notes = bench.reconciler.rollout_notes();
  REQUIRE(notes.size() == 1);
  CHECK_FALSE(notes[0].stable);
  CHECK(notes[0].rollout == bench.doc.rollout);
  CHECK(notes[0].failure.task == fresh);
}

namespace {

/// Has run web.1, and runs what it was updated to: the new task's id.
std::string updated(Bench& bench) {
  const std::string id = bench.run();
  bench.roll(2);
  bench.pass(seconds(1));
  bench.tell(TaskGone{.task_id = id});
  const std::string next = bench.sent<StartTask>()[0].task_id;
  bench.running(next);
  return next;
}

}  // namespace

TEST_CASE("reconciler: what is found ended has not failed in an update") {
  Bench bench;
  const std::string next = updated(bench);
  bench.tell(EngineDown{.reason = "refused", .running = {next}});
  ContainerInfo ended = Bench::container(next, 2, ContainerStatus::kExited);
  ended.generation = 2;
  ended.exit_code = 137;
  bench.up({ended});
  CHECK(bench.sent<StartTask>().size() == 1);
  CHECK(bench.reconciler.rollout_notes().empty());
}

TEST_CASE("reconciler: what fails in an update is noted, and goes on as it began") {
  Bench bench;
  const std::string next = updated(bench);
  bench.tell(exits(next));
  const auto notes = bench.reconciler.rollout_notes();
  REQUIRE(notes.size() == 1);
  CHECK_FALSE(notes[0].stable);
  CHECK(notes[0].failure.task == next);
  CHECK(notes[0].failure.error == "task: non-zero exit (3)");
  bench.rollout.failed.add(bench.slot);
  bench.update();  // too many: it is paused
  bench.pass(seconds(2));
  REQUIRE(bench.reconciler.tasks().size() == 1);
  CHECK(bench.reconciler.tasks()[0].generation == 2);
  // One that is resumed counts anew.
  bench.doc.rollout.stamp.value += 1;
  bench.update();
  CHECK(bench.reconciler.rollout_notes().empty());
}

TEST_CASE("reconciler: a resumed update ends a back-off when the slot's turn comes, and once") {
  Second bench;
  bench.doc.spec.restart.delay = minutes(10);
  bench.doc.spec.update.on_failure = FailureAction::kContinue;
  bench.first_is_stable();
  bench.pass(seconds(1));
  bench.tell(TaskGone{.task_id = bench.id});
  bench.tell(exits(bench.sent<StartTask>().at(0).task_id));
  CHECK(bench.sent<StartTask>().empty());
  bench.doc.rollout.stamp.value += 1;
  bench.rollout = {};
  bench.rollout.id = bench.doc.rollout;
  bench.update();
  CHECK(bench.sent<StartTask>().empty());

  SUBCASE("its failure counts no more") {
    bench.first_is_stable();
    REQUIRE(bench.sent<StartTask>().size() == 1);
    bench.tell(exits(bench.sent<StartTask>()[0].task_id));
    CHECK(bench.reconciler.rollout_notes().size() == 1);
  }
  SUBCASE("its failure was carried over") {
    bench.rollout.failed.add(bench.slot);
    bench.first_is_stable();
  }
  CHECK(bench.sent<StartTask>().empty());
  bench.pass(minutes(9));
  CHECK(bench.sent<StartTask>().empty());
}

TEST_CASE("reconciler: the back-off of what was rolled back does not hold up the next update") {
  Bench bench;
  bench.doc.spec.update.start_first = true;
  bench.doc.spec.restart.delay = minutes(10);
  bench.run();
  bench.roll(2);
  bench.tell(exits(bench.sent<StartTask>().at(0).task_id));
  bench.roll(1, true);
  REQUIRE(bench.reconciler.tasks().size() == 1);
  bench.roll(3);
  REQUIRE(bench.sent<StartTask>().size() == 1);
  CHECK(bench.sent<StartTask>()[0].generation == 3);
}

TEST_CASE("reconciler: what was stable and fails later is no failure of the update") {
  Bench bench;
  const std::string next = updated(bench);
  bench.pass(seconds(5));
  bench.tell(exits(next));
  CHECK(bench.reconciler.rollout_notes().empty());
}

TEST_CASE("reconciler: a start that does not come up in time has failed") {
  Bench bench;
  bench.doc.spec.progress_deadline = seconds(40);
  const std::string id = bench.run();
  bench.roll(2);
  bench.pass(seconds(1));
  bench.tell(TaskGone{.task_id = id});
  const std::string next = bench.sent<StartTask>()[0].task_id;
  bench.tell(progress(next, TaskState::kPreparing));
  bench.pass(minutes(30));  // a pull may take hours
  CHECK(bench.reconciler.rollout_notes().empty());
  bench.tell(progress(next, TaskState::kRunning));
  CHECK(bench.reconciler.next_deadline() <= bench.now + seconds(40));
  bench.pass(seconds(39));
  CHECK(bench.reconciler.rollout_notes().empty());
  bench.pass(seconds(1));
  CHECK(bench.reconciler.rollout_notes().size() == 1);
  CHECK(bench.sent<StopTask>().size() == 1);
}

TEST_CASE("reconciler: a stack's unhealthy update fails at once only if it asks for a rollback") {
  Bench bench;
  bench.doc.spec.labels["com.docker.stack.namespace"] = "shop";
  bench.doc.spec.update.on_failure = FailureAction::kRollback;
  size_t failures = 0;
  SUBCASE("rollback") {
    failures = 1;
  }
  SUBCASE("rollback with a deadline") {
    bench.doc.spec.labels["io.kith.progress-deadline"] = "10m";
  }
  SUBCASE("pause") {
    bench.doc.spec.update.on_failure = FailureAction::kPause;
  }
  const std::string id = bench.run();
  bench.roll(2);
  bench.pass(seconds(1));
  bench.tell(TaskGone{.task_id = id});
  const std::string next = bench.sent<StartTask>().at(0).task_id;
  bench.tell(progress(next, TaskState::kRunning));
  bench.tell(TaskHealth{next, Health::kUnhealthy});
  CHECK(bench.reconciler.rollout_notes().size() == failures);
}

TEST_CASE("reconciler: outside of an update nobody sets a start a time") {
  Bench bench;
  bench.doc.spec.progress_deadline = seconds(40);
  bench.up();
  bench.facts.target = Bench::me();
  bench.update();
  bench.tell(progress(bench.sent<StartTask>().at(0).task_id, TaskState::kRunning));
  bench.pass(minutes(60));
  CHECK(bench.sent<StopTask>().empty());
}

TEST_CASE("reconciler: a start-first update that ends for good is not started again") {
  Bench bench;
  bench.doc.spec.update.start_first = true;
  TaskExited exit;
  SUBCASE("it did its work") {
    bench.doc.spec.restart.condition = RestartCondition::kOnFailure;
  }
  SUBCASE("it failed") {
    bench.doc.spec.restart.condition = RestartCondition::kNone;
    exit.exit_code = 3;
  }
  const std::string old = bench.run();
  bench.roll(2);
  exit.task_id = bench.sent<StartTask>().at(0).task_id;
  bench.tell(progress(exit.task_id, TaskState::kRunning));
  bench.tell(exit);
  CHECK(bench.sent<StartTask>().empty());
  bench.pass(minutes(10));
  CHECK(bench.sent<StartTask>().empty());
  REQUIRE(bench.reconciler.tasks().size() == 1);
  CHECK(bench.reconciler.tasks()[0].id == old);
  bench.roll(2);  // asked for once more
  CHECK(bench.sent<StartTask>().size() == 1);
}

TEST_CASE("reconciler: what an update mends has all its attempts again") {
  Bench bench;
  bench.doc.spec.restart.max_attempts = 1;
  const std::string id = bench.run();
  bench.tell(exits(id));
  bench.tell(exits(bench.sent<StartTask>().at(0).task_id));
  CHECK(bench.reconciler.tasks().empty());
  bench.roll(2);
  const std::string next = bench.sent<StartTask>().at(0).task_id;
  bench.running(next);
  bench.tell(exits(next));
  CHECK(bench.sent<StartTask>().size() == 1);
}

TEST_CASE("reconciler: what moves for its update starts elsewhere once the delay is over") {
  Bench bench;
  bench.slot.index = 2;
  bench.doc.spec.replicas = 2;
  bench.doc.spec.update.delay = seconds(30);
  auto old = std::make_shared<TaskRecord>();
  old->id = "old";
  old->slot = bench.slot;
  old->service_id = bench.doc.id;
  old->generation = bench.doc.generation;
  old->term = 1;
  old->node.key[0] = 2;
  old->state = TaskState::kRunning;
  bench.peers = {old};
  bench.facts.target = bench.facts.move_to = Bench::me();
  bench.facts.outgrown = true;
  bench.up();
  bench.roll(2);
  bench.rollout.stable.add({"web", 1, {}});
  bench.update();
  bench.pass(seconds(29));
  CHECK(bench.sent<StartTask>().empty());
  bench.pass(seconds(1));
  REQUIRE(bench.sent<StartTask>().size() == 1);
  CHECK(bench.sent<StartTask>()[0].generation == 2);
}

TEST_CASE("reconciler: in a rollback a copy that fits stays, and the new one beside it goes") {
  Bench bench;
  bench.doc.spec.update.start_first = true;
  const std::string old = bench.run();
  bench.roll(2);
  const std::string next = bench.sent<StartTask>().at(0).task_id;
  bench.tell(progress(next, TaskState::kRunning));
  bench.roll(1, true);
  REQUIRE(bench.sent<StopTask>().size() == 1);
  CHECK(bench.sent<StopTask>()[0].task_id == next);
  bench.tell(TaskGone{.task_id = next});
  REQUIRE(bench.reconciler.tasks().size() == 1);
  CHECK(bench.reconciler.tasks()[0].id == old);
  CHECK(bench.sent<StartTask>().empty());
}

TEST_CASE("reconciler: a host that refused what is rolled back starts the rollback") {
  Bench bench;
  const std::string id = bench.run();
  bench.roll(2);
  bench.pass(seconds(1));
  bench.tell(TaskGone{.task_id = id});
  for (uint32_t i = 0; i < kMaxStartFailures; ++i) {
    if (bench.sent<StartTask>().empty()) bench.pass(seconds(10));
    REQUIRE(bench.sent<StartTask>().size() == 1);
    TaskFailed event;
    event.task_id = bench.sent<StartTask>()[0].task_id;
    event.error = "No such image";
    bench.tell(event);
  }
  REQUIRE(bench.effects.refuse.size() == 1);
  bench.roll(1, true);
  CHECK(bench.effects.unrefuse.size() == 1);
  REQUIRE(bench.sent<StartTask>().size() == 1);
  CHECK(bench.sent<StartTask>()[0].generation == 1);
}

TEST_CASE("reconciler: a slot of a rollback is watched for as long as the rollback asks") {
  Bench bench;
  bench.doc.generation = 3;
  bench.doc.rolled_back = true;
  bench.doc.spec.rollback.monitor = seconds(20);
  (void)bench.run();
  bench.pass(seconds(19));
  CHECK_FALSE(bench.reconciler.tasks()[0].stable);
  bench.pass(seconds(1));
  CHECK(bench.reconciler.tasks()[0].stable);
}
