// What is found at the start of an agent or an engine, and what is kept of what has ended.

#include "reconcile_bench.h"

using namespace kith;
using kith::test::Bench;
using std::chrono::seconds;

TEST_CASE("reconciler: one that turned unhealthy while nobody listened is replaced") {
  Bench bench;
  bench.facts.target = Bench::me();
  SUBCASE("while there was no agent: once what the others know is known") {
    bench.synced = false;
    bench.update();
    ContainerInfo sick = Bench::container("old", 4, ContainerStatus::kRunning);
    sick.health = Health::kUnhealthy;
    bench.up({sick});
    bench.update();
    CHECK(bench.effects.commands.empty());
    bench.synced = true;
    bench.update();
  }
  SUBCASE("while the engine was away") {
    const std::string id = bench.run();
    bench.tell(EngineDown{.reason = "refused", .running = {id}});
    ContainerInfo sick = Bench::container(id, 1, ContainerStatus::kRunning);
    sick.health = Health::kUnhealthy;
    bench.up({sick});
  }
  SUBCASE("while what the others know was not known") {
    const std::string id = bench.run();
    bench.reconciler.stalled();
    bench.tell(TaskHealth{.task_id = id, .health = Health::kUnhealthy});
    CHECK(bench.effects.commands.empty());
    bench.update();
  }
  REQUIRE(bench.sent<StopTask>().size() == 1);
  const std::string id = bench.sent<StopTask>()[0].task_id;
  REQUIRE(bench.reconciler.tasks().size() == 2);
  CHECK(bench.reconciler.tasks()[1].failures == 1);
  bench.tell(TaskHealth{.task_id = id, .health = Health::kUnhealthy});
  bench.update();
  CHECK(bench.effects.commands.empty());
  CHECK(bench.reconciler.tasks().size() == 2);
  bench.tell(TaskGone{.task_id = id});
  CHECK(bench.sent<StartTask>().size() == 1);
  CHECK(bench.reconciler.history()[0].state == TaskState::kFailed);
}

TEST_CASE(
    "reconciler: of a manual slot the next copy waits for the engine, unless the last runs on") {
  Bench bench;
  bench.doc.spec.failover = Failover::kManual;
  const std::string id = bench.run();
  bench.tell(EngineDown{.reason = "refused", .running = {}});
  REQUIRE(bench.reconciler.tasks().size() == 1);
  const std::string next = bench.reconciler.tasks()[0].id;
  CHECK(next != id);
  bench.tell(EngineDown{.reason = "still refused", .running = {}});
  CHECK(bench.reconciler.tasks()[0].id == next);
  SUBCASE("it ended") {
    bench.up({Bench::container(id, 1, ContainerStatus::kExited)});
    REQUIRE(bench.sent<StartTask>().size() == 1);
    CHECK(bench.sent<StartTask>()[0].task_id == next);
  }
  SUBCASE("it runs") {
    bench.up({Bench::container(id, 1, ContainerStatus::kRunning)});
    CHECK(bench.sent<StartTask>().empty());
    REQUIRE(bench.reconciler.tasks().size() == 1);
    CHECK(bench.reconciler.tasks()[0].id == id);
  }
}

TEST_CASE("reconciler: an adopted container has the grace that it was created with") {
  Bench bench;
  ContainerInfo found = Bench::container("old", 4, ContainerStatus::kRunning);
  Duration expected = seconds(90);
  SUBCASE("its own") {
    found.grace = seconds(90);
  }
  SUBCASE("its own, known later") {
    bench.up({found});
    found.grace = seconds(90);
  }
  SUBCASE("its service's") {
    bench.doc.spec.stop_grace = seconds(30);
    bench.update();
    expected = seconds(30);
  }
  SUBCASE("not another service's of the same name") {
    bench.doc.spec.stop_grace = seconds(30);
    bench.doc.id = "web-2";
    bench.synced = false;
    bench.update();
    expected = seconds(10);
  }
  SUBCASE("nobody's") {
    expected = seconds(10);
  }
  bench.up({found});
  bench.synced = true;
  bench.removed = true;
  bench.update();
  bench.pass(seconds(1));
  REQUIRE(bench.sent<StopTask>().size() == 1);
  CHECK(bench.sent<StopTask>()[0].grace == expected);
}

namespace {

/// Has run web.1 to its end, and the restart policy says that is that: its id.
std::string finish(Bench& bench) {
  bench.doc.spec.restart.condition = RestartCondition::kOnFailure;
  const std::string id = bench.run();
  bench.tell(TaskExited{.task_id = id, .exit_code = 0, .out_of_memory = false, .error = {}});
  bench.update();
  REQUIRE(bench.effects.commands.empty());
  return id;
}

std::vector<std::string> removed(const Bench& bench) {
  std::vector<std::string> ids;
  for (const RemoveTask& remove : bench.sent<RemoveTask>()) ids.push_back(remove.task_id);
  return ids;
}

}  // namespace

TEST_CASE("reconciler: what has ended for good goes with its slot") {
  Bench bench;
  const std::string id = finish(bench);
  const std::vector<std::string> just_it{id};
  SUBCASE("of a service that is removed") {
    bench.removed = true;
    bench.update();
    CHECK(removed(bench) == just_it);
    CHECK(bench.effects.retract == just_it);
  }
  SUBCASE("of a slot that is scaled away") {
    bench.doc.spec.replicas = 0;
    bench.update();
    CHECK(removed(bench) == just_it);
  }
  SUBCASE("of another service of the same name") {
    bench.doc.id = "web-2";
    bench.facts.target = NodeId{};
    bench.update();
    CHECK(removed(bench) == just_it);
  }
  SUBCASE("of a node that leaves") {
    bench.begin();
    bench.reconciler.leave(bench.clock(), bench.effects);
    CHECK(removed(bench) == just_it);
  }
  SUBCASE("but not before it is known that the service is no more") {
    bench.synced = false;
    bench.removed = true;
    bench.update();
    CHECK(removed(bench).empty());
    bench.synced = true;
    bench.update();
    CHECK(removed(bench) == just_it);
  }
  SUBCASE("with the engine away: when it is back") {
    bench.tell(EngineDown{.reason = "refused", .running = {}});
    bench.removed = true;
    bench.update();
    CHECK(removed(bench).empty());
    ContainerInfo ended = Bench::container(id, 1, ContainerStatus::kExited);
    ended.exit_code = 0;
    bench.up({ended});
    CHECK(removed(bench) == just_it);
  }
  bench.update();
  CHECK(removed(bench).empty());
}

TEST_CASE("reconciler: of what has ended for good, the newest of a slot decides") {
  Bench bench;
  finish(bench);
  bench.doc.generation = 2;
  bench.update();
  REQUIRE(bench.sent<StartTask>().size() == 1);
  CHECK(removed(bench).empty());  // it may not come about
  const std::string second = bench.sent<StartTask>()[0].task_id;
  bench.running(second);
  CHECK(removed(bench).empty());  // for its log
  bench.tell(TaskExited{.task_id = second, .exit_code = 0, .out_of_memory = false, .error = {}});
  CHECK(removed(bench).empty());
  bench.update();
  bench.pass(seconds(100));
  CHECK(bench.effects.commands.empty());

  // The agent of the next start finds it, and knows by it that there is nothing more to do.
  Bench next;
  next.doc = bench.doc;
  next.facts = bench.facts;
  next.update();
  ContainerInfo ended = Bench::container(second, 2, ContainerStatus::kExited);
  ended.generation = 2;
  ended.exit_code = 0;
  next.up({ended});
  CHECK(next.effects.commands.empty());
  next.up({ended});
  CHECK(next.effects.commands.empty());
  next.removed = true;
  next.update();
  CHECK(removed(next) == std::vector<std::string>{second});
}

TEST_CASE("reconciler: the last crashes of a slot keep their logs while it runs here") {
  Bench bench;
  std::vector<std::string> ids = {bench.run()};
  std::vector<std::string> gone;
  const auto note = [&] { std::ranges::copy(removed(bench), std::back_inserter(gone)); };
  for (size_t i = 0; i < kMaxLogsPerSlot + 2; ++i) {
    bench.pass(kHealthyRun);
    bench.tell(TaskExited{ids.back(), 1, false, {}});
    note();
    ids.push_back(bench.sent<StartTask>().at(0).task_id);
    bench.running(ids.back());
    note();
  }
  CHECK(gone == std::vector<std::string>{ids[0], ids[1]});

  bench.facts.evicted = true;
  bench.update();
  bench.pass(seconds(1));
  CHECK(removed(bench).empty());
  bench.tell(TaskGone{ids.back()});
  CHECK(removed(bench) == std::vector<std::string>(ids.begin() + 2, ids.end() - 1));
}

TEST_CASE("reconciler: the next agent lists the tasks whose logs are kept, and starts none") {
  Bench bench;
  bench.facts.target = Bench::me();
  bench.update();
  std::vector<ContainerInfo> found = {Bench::container("runs", 9, ContainerStatus::kRunning)};
  for (Term term = 3; term < 9; ++term)
    found.push_back(Bench::container("t" + std::to_string(term), term, ContainerStatus::kExited));
  found.back().exit_code = 0;
  bench.up(found);
  CHECK(removed(bench) == std::vector<std::string>{"t3", "t4"});
  CHECK(bench.effects.commands.size() == 2);
  const std::vector<TaskRecord> history = bench.reconciler.history();
  CHECK(history.at(0).state == TaskState::kShutdown);  // only the newest can have completed
  CHECK(history.at(1).state == TaskState::kFailed);
  CHECK(history.at(1).container_id == "c-t7");
  found.erase(found.begin() + 1, found.begin() + 3);
  bench.up(found);
  CHECK(bench.effects.commands.empty());
}

TEST_CASE("reconciler: a host keeps a limited number of logs, and drops the oldest") {
  Bench bench;
  bench.doc.spec.replicas = kMaxLogsPerHost + 1;
  bench.update();
  std::vector<ContainerInfo> found;
  for (uint32_t slot = 1; slot <= bench.doc.spec.replicas; ++slot) {
    const std::string number = std::to_string(slot);
    found.push_back(Bench::container("runs" + number, 2, ContainerStatus::kRunning));
    found.back().slot.index = slot;
    found.push_back(Bench::container("ended" + number, 1, ContainerStatus::kExited));
    found.back().slot.index = slot;
  }
  bench.up(found);
  CHECK(removed(bench) == std::vector<std::string>{"ended1"});
}

TEST_CASE("reconciler: an unhealthy task keeps its log, unless it would pass for completed") {
  for (const RestartCondition condition : {RestartCondition::kAny, RestartCondition::kOnFailure}) {
    Bench bench;
    bench.doc.spec.restart.condition = condition;
    const std::string id = bench.run();
    bench.tell(TaskHealth{id, Health::kUnhealthy});
    CHECK(bench.sent<StopTask>().at(0).keeps_container);
    bench.tell(TaskGone{id, 0});
    CHECK(removed(bench).empty() == (condition == RestartCondition::kAny));
    CHECK(bench.sent<StartTask>().size() == 1);
  }
}

TEST_CASE("reconciler: a task is provisional for a limited time, restarts included") {
  Bench bench;
  bench.facts.provisional = true;
  const std::string id = bench.run();
  bench.facts.provisional = false;
  bench.update();
  bench.tell(TaskExited{id, 1, false, {}});
  bench.running(bench.sent<StartTask>().at(0).task_id);
  bench.pass(kProvisionalFor - seconds(1));
  CHECK(bench.reconciler.tasks().at(0).provisional);
  CHECK(bench.reconciler.next_deadline() == bench.now + seconds(1));
  bench.pass(seconds(1));
  CHECK_FALSE(bench.effects.publish.at(0).provisional);
}

TEST_CASE("reconciler: unless-completed restarts an exit with 0 that the task did not choose") {
  const auto fresh = [] {
    Bench bench;
    bench.doc.spec.restart = {.condition = RestartCondition::kOnFailure, .resumes = true};
    bench.facts.target = Bench::me();
    return bench;
  };
  ContainerInfo found = Bench::container("old", 4, ContainerStatus::kExited);
  found.exit_code = 0;
  for (const bool by_itself : {true, false}) {
    CAPTURE(by_itself);
    found.marked_completed = by_itself;
    Bench live = fresh();
    live.tell(TaskExited{live.run(), 0, false, {}, !by_itself});
    CHECK(live.sent<MarkCompleted>().size() == (by_itself ? 1 : 0));
    CHECK(live.sent<StartTask>().size() == (by_itself ? 0 : 1));
    // Other hosts take over what is not complete.
    CHECK(live.reconciler.history().at(0).state ==
          (by_itself ? TaskState::kComplete : TaskState::kShutdown));

    Bench rebooted = fresh();
    rebooted.update();
    rebooted.up({found});
    CHECK(rebooted.sent<StartTask>().size() == (by_itself ? 0 : 1));

    Bench without_documents = fresh();
    without_documents.up({found});
    without_documents.update();
    CHECK(without_documents.sent<StartTask>().size() == (by_itself ? 0 : 1));
  }
}
