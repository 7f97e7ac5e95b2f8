#include "projects/service_view.h"

#include <doctest/doctest.h>

#include "../api/fake_cluster.h"

namespace kith {
namespace {

using test::make_node;
using test::make_service;
using test::make_task;

constexpr WallTime kUpdated{1'700'000'000'000};
WallTime after(int64_t ms) {
  return {kUpdated.ms + ms};
}

// Two slots, updated once to generation 2 at kUpdated.
struct Updated {
  ServiceEntry service =
      make_service("web", R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"nginx"}},)"
                          R"("Mode":{"Replicated":{"Replicas":2}}})");
  std::vector<TaskRecord> tasks;
  RolloutDoc known;

  Updated() {
    service.doc.spec.replicas = 2;
    service.doc.previous_json = "{}";
    service.doc.previous_generation = 1;
    service.doc.generation = 2;
    service.doc.updated = kUpdated;
    service.doc.rollout = {Stamp::from_wall(kUpdated), make_node(1, "ant").view.id, 0};
    known.id = service.doc.rollout;
    for (const uint32_t slot : {1U, 2U})
      tasks.push_back(make_task(service.doc, slot, make_node(1, "ant").view.id));
    for (TaskRecord& task : tasks) task.since = after(100);
  }
  void stable(uint32_t slot, WallTime at) {
    known.stable.add({"web", slot, {}});
    known.last = std::max(known.last, at);
  }
  void failed(uint32_t slot) {
    known.failed.add({"web", slot, {}});
    known.failure = {after(100), "task" + std::to_string(slot), "task: non-zero exit (1)"};
  }
  std::optional<UpdateReport> report(WallTime now) {
    service.rollout = std::make_shared<const RolloutDoc>(known);
    return update_report(service, tasks, now);
  }
  std::string state(WallTime now) {
    const auto said = report(now);
    return said ? said->state : "none";
  }
};

TEST_CASE("update status: absent before the first update, and after a mere scale") {
  Updated u;
  CHECK(u.state(after(0)) == "updating");
  u.service.doc.rollout = {};
  CHECK(u.state(after(0)) == "none");
}

TEST_CASE("update status: updating from the same write, until every slot was stable") {
  Updated u;
  u.service.rollout = nullptr;
  CHECK(update_report(u.service, u.tasks, after(0))->state == "updating");
  CHECK(u.state(after(3'600'000)) == "updating");
  u.stable(1, after(5'000));
  CHECK(u.state(after(6'000)) == "updating");
  u.stable(2, after(7'000));
  const auto report = u.report(after(60'000));
  CHECK(report->state == "completed");
  CHECK(report->message == "update completed");
  CHECK(report->completed == after(7'000));
  u.tasks[1].state = TaskState::kStarting;  // died later
  CHECK(u.state(after(60'000)) == "completed");
}

TEST_CASE("update status: never complete in the first two seconds") {
  Updated u;
  u.stable(1, after(10));
  u.stable(2, after(20));
  CHECK(u.state(after(1'999)) == "updating");
  CHECK(u.state(after(2'000)) == "completed");
  CHECK(u.state(after(-60'000)) == "completed");  // this host's clock is behind
}

TEST_CASE("update status: paused by a failed task, unless told to continue or to tolerate it") {
  Updated u;
  u.failed(2);
  const auto report = u.report(after(3'000));
  CHECK(report->state == "paused");
  CHECK(report->message ==
        "update paused due to failure or early termination of task task2: task: non-zero exit (1)");
  CHECK(report->completed.ms == 0);
  u.service.doc.spec.update.max_failure_ppm = 500'000;
  CHECK(u.state(after(3'000)) == "updating");
  u.service.doc.spec.update.max_failure_ppm = 0;
  u.service.doc.spec.update.on_failure = FailureAction::kContinue;
  CHECK(u.state(after(3'000)) == "updating");
}

TEST_CASE("update status: a rollback by hand has words of its own") {
  Updated u;
  u.service.doc.rolled_back = true;
  CHECK(u.report(after(1'000))->message == "manually requested rollback");
  CHECK(u.state(after(1'000)) == "rollback_started");
  u.failed(1);
  CHECK(u.state(after(9'000)) == "rollback_paused");
  CHECK(u.report(after(9'000))->message.starts_with("rollback paused due to failure"));
  u.known.failed = {};
  u.stable(1, after(10));
  u.stable(2, after(20));
  CHECK(u.state(after(9'000)) == "rollback_completed");
}

TEST_CASE("update status: an automatic rollback names what failed, and begins when it did") {
  Updated u;
  u.service.doc.rolled_back = true;
  u.service.doc.rollout.step = 1;
  u.known.id = u.service.doc.rollout;
  u.known.cause = {after(30'000), "task9", "no such image"};
  const auto report = u.report(after(31'000));
  CHECK(report->state == "rollback_started");
  CHECK(report->started == after(30'000));
  CHECK(report->message ==
        "update rolled back due to failure or early termination of task task9: no such image");
}

TEST_CASE("service status: a slot that runs twice for a moment counts once") {
  Updated u;
  u.tasks.push_back(make_task(u.service.doc, 2, make_node(2, "bee").view.id));
  const ServiceCounts counts = count_tasks(u.service.doc, u.tasks);
  CHECK(counts.running == 2);
  CHECK(counts.desired == 2);
}

TEST_CASE("service status: only the tasks of its own name are looked through") {
  std::vector<TaskRecord> tasks;
  Updated u;
  for (const char* name : {"a", "web", "webs"}) {
    ServiceDoc other = u.service.doc;
    other.name = name;
    for (const uint32_t slot : {1U, 2U, 3U})
      tasks.push_back(make_task(other, slot, make_node(1, "ant").view.id));
  }
  const auto own = tasks_of(u.service.doc, tasks);
  CHECK(own.data() == &tasks[3]);
  CHECK(own.size() == 3);
  CHECK(tasks_of(u.service.doc, std::span(tasks).first(3)).empty());
  tasks[6].service_id = u.service.doc.id;  // webs.1: whoever went through all would count it
  CHECK(count_tasks(u.service.doc, tasks).running == u.service.doc.spec.replicas);
}

TEST_CASE("service status: the slot that keeps it from being rebalanced") {
  Updated u;
  const auto unsettled = [&] { return unsettled_slot(u.service.doc, u.tasks); };
  CHECK_FALSE(unsettled());
  SUBCASE("sick") {
    u.tasks[1].health = Health::kUnhealthy;
  }
  SUBCASE("outdated") {
    u.tasks[1].generation = 1;
  }
  SUBCASE("missing") {
    u.tasks.pop_back();
  }
  SUBCASE("twice") {
    u.tasks.push_back(make_task(u.service.doc, 2, make_node(2, "bee").view.id));
  }
  CHECK(unsettled() == SlotKey{"web", 2, {}});
  CHECK_FALSE(unsettled_slot(u.service.doc, {}));
  u.service.doc.spec.failover = Failover::kPinned;
  CHECK_FALSE(unsettled());
}

TEST_CASE("service status: what is scaled away is not counted, and is to be removed") {
  Updated u;
  u.service.doc.spec.replicas = 1;
  CHECK(count_tasks(u.service.doc, u.tasks).running == 1);
  CHECK(desired_state(u.tasks[1], &u.service.doc) == TaskState::kRemove);
  CHECK(desired_state(u.tasks[0], &u.service.doc) == TaskState::kRunning);
  CHECK(desired_state(u.tasks[0], nullptr) == TaskState::kRemove);
}

TEST_CASE("service status: a global service wants what its nodes were given") {
  Updated u;
  u.service.doc.spec.mode = ServiceMode::kGlobal;
  u.tasks.clear();
  for (const uint8_t n : {uint8_t{1}, uint8_t{2}, uint8_t{3}})
    u.tasks.push_back(make_task(u.service.doc, 0, make_node(n, "n").view.id));
  u.tasks[2].state = TaskState::kStarting;
  const ServiceCounts counts = count_tasks(u.service.doc, u.tasks);
  CHECK(counts.running == 2);
  CHECK(counts.desired == 3);
}

TEST_CASE("service status: a job counts what its record says has completed") {
  Updated u;
  ServiceDoc& job = u.service.doc;
  job.spec.mode = ServiceMode::kReplicatedJob;
  job.spec.replicas = 5;
  job.spec.max_concurrent = 2;
  u.known.stable = *SlotSet::from_text("0,3-4");
  job.run = std::make_shared<const RolloutDoc>(u.known);
  ServiceCounts counts = count_tasks(job, u.tasks);
  CHECK(counts.running == 2);
  CHECK(counts.desired == 2);
  CHECK(counts.completed == 3);
  CHECK(counts.total == 5);
  CHECK(u.state(after(0)) == "none");
  CHECK(desired_state(u.tasks[0], &job) == TaskState::kComplete);
  u.tasks[0].generation = 1;
  CHECK(desired_state(u.tasks[0], &job) == TaskState::kRemove);
  u.tasks[0].state = TaskState::kComplete;
  CHECK(desired_state(u.tasks[0], &job) == TaskState::kComplete);
  job.spec.mode = ServiceMode::kGlobalJob;
  u.known.stable = {};
  u.known.stable.add(SlotKey{"web", 0, make_node(3, "cow").view.id});
  job.run = std::make_shared<const RolloutDoc>(u.known);
  counts = count_tasks(job, u.tasks);
  CHECK(counts.desired == 1);
  CHECK(counts.completed == 1);
  CHECK(counts.total == 2);
}

TEST_CASE("surplus: a copy on its way beside a healthy one is shown as shutting down") {
  Updated u;
  TaskRecord second = u.tasks[0];
  second.id = "second";
  second.node = make_node(2, "bee").view.id;
  second.state = TaskState::kStarting;
  u.tasks.push_back(second);
  const auto desired = [](std::vector<TaskRecord> tasks, bool moves = false) {
    mark_surplus(tasks, moves);
    return tasks.back().desired;
  };
  CHECK(desired(u.tasks) == TaskState::kShutdown);
  SUBCASE("when its node moves the slot, only for a client that waits") {
    u.tasks.back().moving = true;
    CHECK(desired(u.tasks) == TaskState::kRunning);
    CHECK(desired(u.tasks, true) == TaskState::kShutdown);
  }
  SUBCASE("not while none serves") {
    u.tasks[0].health = Health::kStarting;
    CHECK(desired(u.tasks) == TaskState::kRunning);
  }
  SUBCASE("not beside one that is being replaced") {
    u.tasks[0].generation = 1;
    CHECK(desired(u.tasks) == TaskState::kRunning);
  }
  SUBCASE("not beside another slot's or another service's") {
    u.tasks.erase(u.tasks.begin());
    CHECK(desired(u.tasks) == TaskState::kRunning);
    u.tasks[0].slot = u.tasks.back().slot;
    u.tasks[0].service_id = "other";
    CHECK(desired(u.tasks) == TaskState::kRunning);
  }
  SUBCASE("not once it runs: then the two settle who stays") {
    u.tasks.back().state = TaskState::kRunning;
    CHECK(desired(u.tasks) == TaskState::kRunning);
  }
}

}  // namespace
}  // namespace kith
