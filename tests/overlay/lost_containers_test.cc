#include "overlay/plan/lost_containers.h"

#include <doctest/doctest.h>

#include "three_hosts.h"

namespace kith::lost_containers_test {
namespace {

using three_hosts::node;

constexpr Ipv4 kTask{0x0ac00202};
constexpr Ipv4 kBridge{0x0ac00201};

/// The second host runs one task, which does not answer pings.
struct Scene {
  Seen seen = three_hosts::view();
  LostContainers lost;
  Instant now{};

  Scene() {
    seen.tasks.clear();
    start(2, "10.192.2.2", "old");
    seen.reach.unanswered = {kTask};
    REQUIRE(update().empty());
  }
  void start(uint8_t host, const char* address, const char* id, uint32_t slot = 1) {
    TaskRecord record = *three_hosts::task(host, address);
    record.id = id;
    record.slot.index = slot;
    record.state = TaskState::kRunning;
    seen.tasks.push_back(std::make_shared<const TaskRecord>(record));
  }
  LostAddresses update(Duration later = {}) {
    now += later;
    return lost.update(seen.at(now), now);
  }
  LostAddresses host_is(Liveness liveness) {
    seen.hosts[node(2)].liveness = liveness;
    return update();
  }
};

LostAddresses task_and_bridge(Loss loss) {
  return {{kTask, loss}, {kBridge, loss}};
}

}  // namespace

TEST_CASE_FIXTURE(Scene, "lost containers: a suspicion loses nothing, and a death loses it once") {
  start(3, "10.192.3.2", "new");
  CHECK(host_is(Liveness::kSuspect).empty());
  CHECK(update(std::chrono::hours(1)).empty());
  CHECK(host_is(Liveness::kDead) == task_and_bridge(Loss::kVacant));
  CHECK(update(std::chrono::hours(1)).empty());
}

TEST_CASE_FIXTURE(Scene, "lost containers: a task outlives its agent for as long as it answers") {
  start(3, "10.192.3.2", "new");
  seen.reach = {};
  CHECK(host_is(Liveness::kDead).empty());
  seen.reach.answering = {kTask};
  CHECK(update(std::chrono::hours(1)).empty());
  CHECK(lost.next_deadline() == kNever);
  seen.reach = {{}, {}, {kTask}};
  CHECK(update() == task_and_bridge(Loss::kVacant));
}

TEST_CASE_FIXTURE(Scene, "lost containers: without a replacement a host has time to return") {
  start(3, "10.192.3.2", "another-replica", 2);
  CHECK(host_is(Liveness::kDead).empty());
  CHECK(host_is(Liveness::kAlive) == task_and_bridge(Loss::kReused));
  CHECK(update(std::chrono::hours(1)).empty());
  CHECK(host_is(Liveness::kDead).empty());
  CHECK(lost.next_deadline() == now + LostContainers::kWithoutReplacement);
  CHECK(update(LostContainers::kWithoutReplacement) == task_and_bridge(Loss::kVacant));
}

TEST_CASE_FIXTURE(Scene,
                  "lost containers: a task that its host no longer reports is pinged first") {
  seen.reach = {};
  seen.tasks.clear();
  CHECK(update().empty());
  CHECK(lost.to_ping() == std::set{kTask});
  seen.reach.unanswered = {kTask};
  CHECK(update() == LostAddresses{{kTask, Loss::kVacant}});
  CHECK(lost.to_ping().empty());
}

TEST_CASE_FIXTURE(Scene, "lost containers: an address that a new task has is not vacant") {
  seen.tasks.clear();
  start(2, "10.192.2.2", "after-reboot");
  CHECK(update() == LostAddresses{{kTask, Loss::kReused}});
  start(1, "10.192.2.2", "with-fixed-address");
  CHECK(host_is(Liveness::kDead) == LostAddresses{{kTask, Loss::kReusedHere}});
}

TEST_CASE_FIXTURE(Scene,
                  "lost containers: relayed clients are prompted as a returned host starts tasks") {
  CHECK(host_is(Liveness::kDead).empty());
  CHECK(host_is(Liveness::kAlive).contains(kBridge));
  start(2, "10.192.2.3", "late");
  CHECK(update(std::chrono::minutes(1)).at(kBridge) == Loss::kReused);
  start(2, "10.192.2.4", "unrelated");
  CHECK(update(LostContainers::kBooting).empty());
}

}  // namespace kith::lost_containers_test
