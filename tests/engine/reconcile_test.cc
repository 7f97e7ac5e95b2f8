#include "reconcile_bench.h"

using namespace kith;
using kith::test::Bench;
using std::chrono::seconds;

TEST_CASE("reconciler: nothing starts before the inventory, nor before it is synced") {
  Bench bench;
  bench.facts.target = Bench::me();
  bench.update();
  CHECK(bench.effects.commands.empty());
  CHECK_FALSE(bench.reconciler.inventory_listed());
  bench.up();
  CHECK(bench.sent<StartTask>().size() == 1);

  Bench later;
  later.facts.target = Bench::me();
  later.synced = false;
  later.up();
  later.update();
  CHECK(later.effects.commands.empty());
  later.synced = true;
  later.update();
  CHECK(later.sent<StartTask>().size() == 1);
  later.reconciler.stalled();
  later.removed = true;
  later.pass(seconds(10));
  CHECK(later.effects.commands.empty());
}

TEST_CASE("reconciler: what runs is adopted as it is, and published before the inventory counts") {
  Bench bench;
  bench.synced = false;
  bench.removed = true;
  bench.tell(EngineUp{});
  bench.tell(Inventory{{Bench::container("old", 4, ContainerStatus::kRunning),
                        Bench::container("half", 5, ContainerStatus::kCreated)}});
  CHECK(bench.reconciler.inventory_listed());
  REQUIRE(bench.effects.publish.size() == 1);
  CHECK(bench.effects.publish[0].id == "old");
  CHECK(bench.effects.publish[0].term == 4);
  REQUIRE(bench.sent<RemoveTask>().size() == 1);
  CHECK(bench.sent<RemoveTask>()[0].task_id == "half");
  CHECK(bench.sent<StopTask>().empty());
  bench.update();  // the service is not known, and that means nothing yet
  bench.pass(seconds(60));
  CHECK(bench.effects.commands.empty());
  bench.synced = true;
  bench.update();
  bench.pass(seconds(1));
  REQUIRE(bench.sent<StopTask>().size() == 1);
  bench.tell(TaskGone{.task_id = "old"});
  CHECK(bench.reconciler.tasks().empty());
  CHECK(bench.reconciler.history().empty());
}

TEST_CASE("reconciler: of two adopted copies the newer stays") {
  Bench bench;
  bench.up({Bench::container("low", 1, ContainerStatus::kRunning),
            Bench::container("high", 2, ContainerStatus::kRunning)});
  bench.update();
  bench.pass(seconds(1));
  REQUIRE(bench.sent<StopTask>().size() == 1);
  CHECK(bench.sent<StopTask>()[0].task_id == "low");
}

TEST_CASE("reconciler: a container that dies is replaced at once, then with a growing wait") {
  Bench bench;
  const std::string first = bench.run();
  bench.tell(TaskExited{.task_id = first, .exit_code = 1, .out_of_memory = false, .error = {}});
  REQUIRE(bench.sent<StartTask>().size() == 1);
  const StartTask again = bench.sent<StartTask>()[0];
  CHECK(again.task_id != first);
  CHECK(again.term == 2);
  CHECK(bench.sent<RemoveTask>().empty());  // its last words may be asked for yet
  REQUIRE(bench.reconciler.history().size() == 1);
  CHECK(bench.reconciler.history()[0].error == "task: non-zero exit (1)");
  CHECK(bench.reconciler.history()[0].exit_code == 1);
  CHECK(bench.reconciler.history()[0].desired == TaskState::kShutdown);

  bench.running(again.task_id);
  CHECK(bench.sent<RemoveTask>().empty());
  bench.tell(
      TaskExited{.task_id = again.task_id, .exit_code = 1, .out_of_memory = false, .error = {}});
  CHECK(bench.sent<StartTask>().empty());
  CHECK(bench.sent<RemoveTask>().empty());
  REQUIRE(bench.reconciler.tasks().size() == 1);
  CHECK(bench.reconciler.tasks()[0].backing_off);
  CHECK(bench.reconciler.tasks()[0].error == "task: non-zero exit (1)");
  CHECK(bench.reconciler.tasks()[0].message == "restarting in 2 s (failure 2)");
  const Instant due = bench.reconciler.next_deadline();
  CHECK(due >= bench.now + seconds(1));
  bench.pass(due - bench.now);
  CHECK(bench.sent<StartTask>().size() == 1);
}

TEST_CASE("reconciler: a loop of failures keeps five ended tasks, and no more") {
  Bench bench;
  std::string id = bench.run();
  for (int i = 0; i < 12; ++i) {
    bench.tell(TaskExited{.task_id = id, .exit_code = 3, .out_of_memory = false, .error = {}});
    while (bench.sent<StartTask>().empty()) {
      REQUIRE(bench.reconciler.next_deadline() != kNever);
      bench.pass(bench.reconciler.next_deadline() - bench.now);
    }
    id = bench.sent<StartTask>()[0].task_id;
    bench.running(id);
  }
  CHECK(bench.reconciler.history().size() == kMaxHistory);
  CHECK(bench.reconciler.tasks().size() == 1);
}

TEST_CASE("reconciler: a slot that moves away and back has no failures from before") {
  Bench bench;
  bench.tell(
      TaskExited{.task_id = bench.run(), .exit_code = 1, .out_of_memory = false, .error = {}});
  const std::string id = bench.sent<StartTask>().at(0).task_id;
  bench.running(id);
  REQUIRE(bench.reconciler.tasks().at(0).failures == 1);
  bench.facts = {.target = {}, .move_to = {}, .place = {}, .elsewhere = true, .evicted = true};
  bench.update();
  bench.pass(seconds(1));
  REQUIRE(bench.sent<StopTask>().size() == 1);
  bench.tell(TaskGone{.task_id = id});
  bench.facts = {.target = Bench::me(), .move_to = {}, .place = {}};
  bench.update();
  CHECK(bench.reconciler.tasks().at(0).failures == 0);
}

TEST_CASE("reconciler: failed starts are forgotten once the slot runs on another host") {
  Bench bench;
  bench.up();
  bench.facts.target = Bench::me();
  bench.update();
  for (int i = 0; i < 3; ++i) {
    while (bench.sent<StartTask>().empty())
      bench.pass(bench.reconciler.next_deadline() - bench.now);
    bench.tell(TaskFailed{.task_id = bench.sent<StartTask>()[0].task_id,
                          .phase = TaskState::kStarting,
                          .error = "bind source path does not exist"});
  }
  TaskRecord other = bench.reconciler.history().at(0);
  other.id = "other";
  other.node.key[0] = 2;
  other.desired = other.state = TaskState::kRunning;
  bench.facts = {
      .target = other.node, .move_to = {}, .place = {}, .elsewhere = true, .evicted = true};
  uint32_t failures = 3;
  SUBCASE("it runs there") {
    failures = 0;
  }
  SUBCASE("it has not started there") {
    other.state = TaskState::kPreparing;
  }
  SUBCASE("it is still moving here") {
    bench.facts.move_to = Bench::me();
  }
  bench.peers = {std::make_shared<const TaskRecord>(other)};
  bench.update();
  bench.pass(seconds(15));
  bench.peers.clear();
  bench.facts = {.target = Bench::me(), .move_to = {}, .place = {}};
  bench.update();
  CHECK(bench.reconciler.tasks().at(0).failures == failures);
}

TEST_CASE("reconciler: on-failure lets a success be") {
  Bench bench;
  bench.doc.spec.restart.condition = RestartCondition::kOnFailure;
  const std::string id = bench.run();
  bench.tell(TaskExited{.task_id = id, .exit_code = 0, .out_of_memory = false, .error = {}});
  bench.update();
  bench.pass(seconds(100));
  CHECK(bench.effects.commands.empty());
  REQUIRE(bench.reconciler.history().size() == 1);
  CHECK(bench.reconciler.history()[0].state == TaskState::kComplete);
}

TEST_CASE("row 8: three starts that fail refuse the slot, until the generation changes") {
  Bench bench;
  bench.up();
  bench.facts.target = Bench::me();
  bench.update();
  for (int i = 0; i < 3; ++i) {
    while (bench.sent<StartTask>().empty())
      bench.pass(bench.reconciler.next_deadline() - bench.now);
    bench.tell(TaskFailed{.task_id = bench.sent<StartTask>()[0].task_id,
                          .phase = TaskState::kPreparing,
                          .error = "No such image: web:9"});
    CHECK(bench.effects.refuse.size() == (i == 2 ? 1 : 0));
  }
  CHECK(bench.effects.refuse[0].reason == "No such image: web:9");
  CHECK(bench.reconciler.tasks().empty());
  bench.update();
  bench.pass(seconds(300));
  CHECK(bench.effects.commands.empty());
  SUBCASE("a new generation") {
    bench.doc.generation = 2;
    bench.update();
    CHECK(bench.effects.unrefuse.size() == 1);
    CHECK(bench.sent<StartTask>().size() == 1);
  }
  SUBCASE("all refused, and another is the target: free again, and started once it is mine") {
    bench.facts.all_refused = true;
    bench.facts.target = NodeId{};
    bench.update();
    CHECK(bench.effects.unrefuse.size() == 1);
    CHECK(bench.sent<StartTask>().empty());
    bench.facts.all_refused = false;
    bench.facts.target = Bench::me();
    bench.update();
    CHECK(bench.sent<StartTask>().size() == 1);
  }
  SUBCASE("all refused: tried again after a wait, and refused after one failure") {
    bench.facts.all_refused = true;
    bench.update();
    REQUIRE(bench.sent<StartTask>().size() == 1);
    const std::string id = bench.sent<StartTask>()[0].task_id;
    bench.tell(TaskFailed{.task_id = id, .phase = TaskState::kPreparing, .error = "still none"});
    CHECK(bench.effects.refuse.size() == 1);
    CHECK(bench.sent<StartTask>().empty());
    bench.pass(seconds(19));
    CHECK(bench.sent<StartTask>().empty());
    bench.pass(seconds(1));
    CHECK(bench.sent<StartTask>().size() == 1);
  }
}

TEST_CASE("row 8: a refusal stands for as long as the back-off, where that is the longer") {
  Bench bench;
  bench.doc.spec.restart.delay = seconds(60);
  bench.up();
  bench.facts.target = Bench::me();
  bench.update();
  bench.tell(TaskFailed{.task_id = bench.sent<StartTask>()[0].task_id,
                        .phase = TaskState::kPreparing,
                        .error = "needs 1 gpu, 0 free",
                        .no_room = true});
  REQUIRE(bench.effects.refuse.size() == 1);
  bench.facts.all_refused = true;
  bench.update();
  bench.pass(seconds(59));
  CHECK(bench.effects.unrefuse.empty());
  bench.pass(seconds(8));  // a tenth of jitter
  CHECK(bench.effects.unrefuse.size() == 1);
  CHECK(bench.sent<StartTask>().size() == 1);
}

TEST_CASE("row 8: a host without room refuses at once, and no update is to blame") {
  Bench bench;
  bench.up();
  bench.doc.rollout = {{1}, Bench::me(), 0};
  bench.facts.target = Bench::me();
  bench.update();
  bench.tell(TaskFailed{.task_id = bench.sent<StartTask>()[0].task_id,
                        .phase = TaskState::kPreparing,
                        .error = "needs 1 gpu, 0 free",
                        .no_room = true});
  REQUIRE(bench.effects.refuse.size() == 1);
  CHECK(bench.effects.refuse[0].reason == "needs 1 gpu, 0 free");
  CHECK(bench.reconciler.rollout_notes().empty());
}

TEST_CASE("row 8: a new copy without room is tried again while the old one keeps the slot here") {
  Bench bench;
  bench.doc.spec.update.start_first = true;
  (void)bench.run();
  bench.roll(2);
  REQUIRE(bench.sent<StartTask>().size() == 1);
  bench.tell(TaskFailed{.task_id = bench.sent<StartTask>()[0].task_id,
                        .phase = TaskState::kPreparing,
                        .error = "needs 1 gpu, 0 free",
                        .no_room = true});
  bench.update();
  CHECK(bench.sent<StartTask>().empty());
  REQUIRE(bench.reconciler.next_deadline() != kNever);
  while (bench.sent<StartTask>().empty()) {
    REQUIRE(bench.reconciler.next_deadline() != kNever);
    bench.pass(bench.reconciler.next_deadline() - bench.now);
  }
  CHECK(bench.sent<StopTask>().empty());
}

TEST_CASE("reconciler: a stop lets the news spread first") {
  Bench bench;
  const std::string id = bench.run();
  bench.removed = true;
  bench.doc.spec.stop_grace = seconds(3);
  bench.update();
  CHECK(bench.sent<StopTask>().empty());
  REQUIRE(bench.effects.publish.size() == 1);
  CHECK(bench.effects.publish[0].desired == TaskState::kShutdown);
  CHECK(bench.reconciler.next_deadline() == bench.now + seconds(1));
  bench.pass(seconds(1));
  CHECK(bench.sent<StopTask>().size() == 1);
  bench.tell(TaskGone{.task_id = id});
  CHECK(bench.effects.retract == std::vector<std::string>{id});
  CHECK(bench.reconciler.next_deadline() == kNever);
}

TEST_CASE("reconciler: a stop waits for a proxy to reload, if another replica takes over") {
  Bench bench;
  bench.doc.spec.networks = {{"back", {}}, {"front", {}}};
  ServiceDoc& proxy = bench.others.emplace_back();
  proxy.name = "proxy";
  proxy.spec.networks = {{"front", {}}};
  proxy.spec_json = R"({"Labels":{"io.kith.docker-socket":"cluster"}})";
  const auto other = std::make_shared<TaskRecord>();
  other->id = "other";
  other->node.key[0] = 2;
  other->slot = {"web", 2, {}};
  other->service_id = bench.doc.id;
  other->state = TaskState::kRunning;
  bench.peers = {other};

  Duration lead = seconds(1);
  SUBCASE("behind the proxy") {
    lead = seconds(5);
  }
  SUBCASE("on no network of the proxy") {
    proxy.spec.networks = {{"elsewhere", {}}};
  }
  SUBCASE("beside a service that is no proxy") {
    proxy.spec_json = "{}";
  }
  SUBCASE("the only replica") {
    bench.peers.clear();
  }
  SUBCASE("the only healthy replica") {
    other->health = Health::kUnhealthy;
  }
  bench.run();
  bench.begin();
  bench.reconciler.leave(bench.clock(), bench.effects);
  bench.pass(lead - std::chrono::milliseconds(1));
  CHECK(bench.sent<StopTask>().empty());
  bench.pass(std::chrono::milliseconds(1));
  CHECK(bench.sent<StopTask>().size() == 1);
}

TEST_CASE("reconciler: with the engine away what runs stays, what does not is free") {
  Bench bench;
  const std::string id = bench.run();
  bench.tell(EngineDown{.reason = "refused", .running = {id}});
  CHECK(bench.effects.publish.empty());
  CHECK(bench.reconciler.tasks().size() == 1);
  SUBCASE("back with it running: nothing happens") {
    bench.up({Bench::container(id, 1, ContainerStatus::kRunning)});
    CHECK(bench.effects.commands.empty());
    CHECK(bench.reconciler.tasks()[0].id == id);
  }
  SUBCASE("back without it: replaced, once") {
    bench.up();
    CHECK(bench.sent<StartTask>().size() == 1);
  }
  SUBCASE("its process ended meanwhile") {
    bench.tell(EngineDown{.reason = "refused", .running = {}});
    REQUIRE(bench.effects.publish.size() == 1);
    CHECK(bench.effects.publish[0].state == TaskState::kOrphaned);
    CHECK(bench.effects.commands.empty());
    bench.up({Bench::container(id, 1, ContainerStatus::kExited)});
    CHECK(bench.sent<StartTask>().size() == 1);
    CHECK(bench.sent<RemoveTask>().empty());  // its log may say why
  }
}

TEST_CASE("reconciler: a task given up, whose container is found as made only, keeps its term") {
  Bench bench;
  bench.up();
  bench.facts.target = Bench::me();
  bench.update();
  REQUIRE(bench.sent<StartTask>().size() == 1);
  const std::string id = bench.sent<StartTask>()[0].task_id;
  bench.tell(EngineDown{"gone", {}});
  bench.tell(EngineUp{});
  bench.tell(Inventory{{Bench::container(id, 1, ContainerStatus::kCreated)}});
  REQUIRE(bench.sent<StartTask>().size() == 1);
  CHECK(bench.sent<StartTask>()[0].term == 2);
  CHECK(bench.sent<RemoveTask>().size() == 1);
}

TEST_CASE("reconciler: an unhealthy container is stopped and replaced") {
  Bench bench;
  const std::string id = bench.run();
  bench.tell(TaskHealth{.task_id = id, .health = Health::kUnhealthy});
  REQUIRE(bench.sent<StopTask>().size() == 1);
  CHECK(bench.sent<StartTask>().empty());
  bench.tell(TaskGone{.task_id = id});
  CHECK(bench.sent<StartTask>().size() == 1);
  CHECK(bench.reconciler.history()[0].state == TaskState::kFailed);
}

TEST_CASE("reconciler: an unhealthy container is not replaced where the policy says so") {
  Bench bench;
  bench.doc.spec.restart.condition = RestartCondition::kNone;
  const std::string id = bench.run();
  bench.tell(TaskHealth{.task_id = id, .health = Health::kUnhealthy});
  REQUIRE(bench.sent<StopTask>().size() == 1);
  bench.update();
  bench.pass(seconds(5));
  CHECK(bench.sent<StartTask>().empty());
  bench.tell(TaskGone{.task_id = id});
  bench.update();
  CHECK(bench.reconciler.tasks().empty());
  bench.pass(seconds(1000));
  CHECK(bench.effects.commands.empty());
}

TEST_CASE("reconciler: long runs do not make more of the attempts than there are") {
  Bench bench;
  bench.doc.spec.restart.max_attempts = 2;
  std::string id = bench.run();
  for (int attempt = 0; attempt < 2; ++attempt) {
    bench.pass(seconds(3600));
    bench.tell(TaskExited{.task_id = id, .exit_code = 1, .out_of_memory = false, .error = {}});
    REQUIRE(bench.sent<StartTask>().size() == 1);
    id = bench.sent<StartTask>()[0].task_id;
    bench.running(id);
  }
  bench.pass(seconds(3600));
  bench.tell(TaskExited{.task_id = id, .exit_code = 1, .out_of_memory = false, .error = {}});
  bench.update();
  bench.pass(seconds(3600));
  CHECK(bench.reconciler.tasks().empty());
}

TEST_CASE("reconciler: an update does not sit out the wait of what it mends") {
  Bench bench;
  std::string id = bench.run();
  for (int i = 0; i < 8; ++i) {
    bench.tell(TaskExited{.task_id = id, .exit_code = 3, .out_of_memory = false, .error = {}});
    while (bench.sent<StartTask>().empty())
      bench.pass(bench.reconciler.next_deadline() - bench.now);
    id = bench.sent<StartTask>()[0].task_id;
    bench.running(id);
  }
  bench.tell(TaskExited{.task_id = id, .exit_code = 3, .out_of_memory = false, .error = {}});
  CHECK(bench.sent<StartTask>().empty());
  bench.roll(2);
  REQUIRE(bench.sent<StartTask>().size() == 1);
  CHECK(bench.sent<StartTask>()[0].generation == 2);
}

TEST_CASE("reconciler: leaving stops everything and starts nothing more") {
  Bench bench;
  const std::string id = bench.run();
  bench.begin();
  bench.reconciler.leave(bench.clock(), bench.effects);
  bench.pass(seconds(1));
  CHECK(bench.sent<StopTask>().size() == 1);
  bench.tell(TaskGone{.task_id = id});
  CHECK(bench.effects.commands.empty());
  CHECK(bench.reconciler.tasks().empty());
}
