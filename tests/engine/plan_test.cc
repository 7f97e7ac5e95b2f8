#include "engine/plan.h"

#include <algorithm>
#include <deque>

#include <doctest/doctest.h>

#include "engine/task.h"

using namespace kith;

namespace plan_test {
namespace {

NodeId node(uint8_t n) {
  NodeId id;
  id.key[0] = n;
  return id;
}

const NodeId kMe = node(5);

/// One slot as seen by node 5: eligible, synced, nothing there.
struct Scene {
  Scene() {
    service.id = "web-1";
    service.name = "web";
    service.spec.replicas = 3;
    view.slot = {"web", 2, {}};
    view.self = kMe;
    view.service = &service;
    view.synced = true;
  }
  TaskRecord& copy(uint8_t n, Term term, TaskState state = TaskState::kRunning) {
    TaskRecord& task = records.emplace_back();
    task.id = "task-" + std::to_string(n) + "-" + std::to_string(term);
    task.slot = view.slot;
    task.service_id = service.id;
    task.generation = service.generation;
    task.term = term;
    task.node = node(n);
    task.state = state;
    if (n == 5)
      view.own.push_back({.record = &task, .due = false, .asked = &asked});
    else
      view.peers.push_back({.record = &task, .hidden = false, .suspect = false});
    return task;
  }
  [[nodiscard]] std::vector<Action> actions() const { return plan(view); }
  [[nodiscard]] bool only(ActionKind kind, int row) const {
    const auto all = actions();
    return all.size() == 1 && all[0].kind == kind && all[0].row == row;
  }
  [[nodiscard]] bool nothing() const { return actions().empty(); }

  ServiceDoc service;
  SlotView view;
  std::deque<TaskRecord> records;
  std::vector<std::string> asked;
};

}  // namespace

TEST_CASE("row 0: while paused nothing starts, stops, asks or confirms") {
  Scene scene;
  scene.view.facts.target = kMe;
  scene.view.paused = true;
  CHECK(scene.nothing());
  scene.copy(5, 1);
  scene.copy(6, 2);
  CHECK(scene.nothing());
  scene.view.service = nullptr;
  CHECK(scene.nothing());
}

namespace {

struct JobScene : Scene {
  JobScene() {
    service.spec.mode = ServiceMode::kReplicatedJob;
    service.spec.max_concurrent = 3;
    view.facts.target = kMe;
  }
  void complete(const std::string& slots) {
    RolloutDoc run;
    run.stable = *SlotSet::from_text(slots);
    service.run = std::make_shared<const RolloutDoc>(run);
  }
};

}  // namespace

TEST_CASE("a manual periodic task that an update has ended elsewhere gets time for its successor") {
  Scene scene;
  scene.service.spec.failover = Failover::kManual;
  scene.service.spec.restart.delay = std::chrono::hours(1);
  scene.view.facts.target = kMe;
  scene.view.facts.place = 0;
  scene.copy(6, 1, TaskState::kShutdown).generation = scene.service.generation + 1;
  CHECK(scene.nothing());
  scene.view.absent_for = kTakeoverStep;
  CHECK(scene.only(ActionKind::kStart, 1));
}

TEST_CASE("a task that has failed for good is not run again for a duplicate that it has stopped") {
  Scene scene;
  scene.service.spec.restart.condition = RestartCondition::kNone;
  TaskRecord& failed = scene.copy(6, 1, TaskState::kFailed);
  TaskRecord& stopped = scene.copy(7, 1, TaskState::kShutdown);
  failed.desired = stopped.desired = TaskState::kShutdown;
  failed.since.ms = 1000;
  const auto is_finished = [&] {
    return finished(scene.service, scene.view.slot, scene.service.generation,
                    std::vector<const TaskRecord*>{&failed, &stopped});
  };
  CHECK(is_finished());
  scene.service.spec.restart.condition = RestartCondition::kOnFailure;
  CHECK_FALSE(is_finished());
}

TEST_CASE("a job's slot that has completed is not started, and a copy that is left ends") {
  JobScene scene;
  scene.complete("0-1");
  CHECK(scene.only(ActionKind::kStart, 1));
  scene.complete("2");
  CHECK(scene.nothing());
  scene.copy(5, 1);
  CHECK(scene.only(ActionKind::kStop, 7));
}

TEST_CASE("a job runs again: copies of the run before end first, here and elsewhere") {
  JobScene scene;
  scene.copy(5, 1).generation = 0;
  REQUIRE(scene.actions().size() == 2);  // the second waits until the first is gone
  CHECK(scene.actions()[0].kind == ActionKind::kStop);
  CHECK(scene.actions()[1].kind == ActionKind::kStart);
  scene.view.own.clear();
  TaskRecord& other = scene.copy(6, 2);
  other.generation = 0;
  CHECK(scene.nothing());
  other.desired = TaskState::kShutdown;
  CHECK(scene.nothing());
  SUBCASE("until it has ended") {
    other.state = TaskState::kShutdown;
    CHECK(scene.only(ActionKind::kStart, 1));
  }
  SUBCASE("or its host is gone") {
    scene.view.peers[0].hidden = true;
    CHECK(scene.only(ActionKind::kStart, 1));
  }
}

TEST_CASE("a job's slots count from 0") {
  JobScene scene;
  for (const uint32_t index : {0U, 1U, 2U}) CHECK(wants(scene.service, {"web", index, {}}));
  CHECK_FALSE(wants(scene.service, {"web", 3, {}}));
}

TEST_CASE("row 1: the target starts what has no copy") {
  Scene scene;
  scene.view.facts.target = kMe;
  CHECK(scene.only(ActionKind::kStart, 1));
  SUBCASE("not while another is present, suspect or not") {
    scene.copy(6, 1, TaskState::kPreparing);
    CHECK(scene.nothing());
    scene.view.peers[0].suspect = true;
    CHECK(scene.nothing());
  }
  SUBCASE("one that backs off is present, one that failed or was told to stop is not") {
    TaskRecord& other = scene.copy(6, 1, TaskState::kFailed);
    CHECK(scene.only(ActionKind::kStart, 1));
    other.backing_off = true;
    CHECK(scene.nothing());
    other.backing_off = false;
    other.state = TaskState::kRunning;
    other.desired = TaskState::kShutdown;
    CHECK(scene.only(ActionKind::kStart, 1));
  }
  SUBCASE("a dead node's copy is not present, and its term counts") {
    scene.copy(6, 7);
    scene.view.peers[0].hidden = true;
    CHECK(scene.only(ActionKind::kStart, 1));
    CHECK(next_term(scene.view, {}) == 8);
  }
  SUBCASE("a term at the end of its range stays there") {
    scene.copy(6, UINT64_MAX);
    scene.view.peers[0].hidden = true;
    CHECK(next_term(scene.view, {}) == UINT64_MAX);
  }
  SUBCASE("of a manual service the dead node's copy is waited for") {
    scene.service.spec.failover = Failover::kManual;
    CHECK(scene.only(ActionKind::kStart, 1));
    scene.copy(6, 7);
    scene.view.peers[0].hidden = true;
    CHECK(scene.nothing());
    scene.view.facts.move_to = scene.view.self;  // somebody said that it is to run here
    CHECK(scene.only(ActionKind::kStart, 1));
  }
  SUBCASE("a majority service needs its lease first") {
    scene.service.spec.failover = Failover::kMajority;
    CHECK(scene.only(ActionKind::kStart, 1));
    scene.view.leased = false;
    CHECK(scene.only(ActionKind::kLease, 1));
  }
  SUBCASE("a majority service waits for the end of what had its name before") {
    scene.service.spec.failover = Failover::kMajority;
    TaskRecord& other = scene.copy(6, 1);
    other.service_id = "id of before";
    other.desired = TaskState::kShutdown;
    CHECK(scene.nothing());
    other.state = TaskState::kShutdown;
    CHECK(scene.only(ActionKind::kStart, 1));
  }
  SUBCASE("row 8: not where it was refused") {
    scene.view.can_start = false;
    CHECK(scene.nothing());
  }
}

TEST_CASE("a majority service's copy stops when its lease is gone, and makes way for no other") {
  Scene scene;
  scene.service.spec.failover = Failover::kMajority;
  scene.copy(5, 3);
  scene.copy(6, 9);
  CHECK(scene.nothing());  // whatever the records of others say
  scene.view.leased = false;
  scene.view.paused = true;
  CHECK(scene.only(ActionKind::kLapse, 0));
  scene.view.leased = true;
  scene.view.paused = false;
  scene.view.facts.move_to = node(6);
  CHECK(scene.only(ActionKind::kStop, 4));
  scene.view.facts.outgrown = true;
  scene.view.open = false;
  CHECK(scene.nothing());
}

TEST_CASE("row 2: a new majority slot is left to its target while the voters may be silent") {
  Scene scene;
  scene.service.spec.failover = Failover::kMajority;
  scene.view.leased = false;
  scene.view.facts.target = node(9);
  scene.view.facts.place = 1;
  scene.view.absent_for = std::chrono::seconds(22);
  CHECK(scene.nothing());
  scene.view.absent_for = std::chrono::seconds(23);
  CHECK(scene.only(ActionKind::kLease, 2));
}

TEST_CASE("row 2: who stands at place k waits k times 3 s, then starts") {
  Scene scene;
  scene.view.facts.target = node(9);
  struct Case {
    uint32_t place;
    int seconds;
    bool starts;
  };
  for (const Case& c : {Case{1, 2, false},
                        {1, 3, true},
                        {2, 5, false},
                        {2, 6, true},
                        {0, 3, true},
                        {0, 1, false}}) {
    CAPTURE(c.place);
    CAPTURE(c.seconds);
    scene.view.facts.place = c.place;
    scene.view.absent_for = std::chrono::seconds(c.seconds);
    CHECK(scene.only(ActionKind::kStart, 2) == c.starts);
  }
  scene.view.absent_for = std::chrono::hours(1);
  scene.view.facts.pinned = true;
  CHECK(scene.nothing());
  scene.view.facts = {};
  CHECK(scene.nothing());
}

TEST_CASE("row 3: an unhealthy copy goes when another of its generation is healthy") {
  Scene scene;
  TaskRecord& mine = scene.copy(5, 3, TaskState::kStarting);
  TaskRecord& other = scene.copy(6, 1);
  CHECK(scene.only(ActionKind::kDrop, 3));
  SUBCASE("not if mine is a planned move") {
    mine.moving = true;
    CHECK(scene.nothing());
  }
  SUBCASE("not if the other only starts, is on a suspect node, or is of an older generation") {
    other.health = Health::kStarting;
    CHECK(scene.nothing());
    other.health = Health::kHealthy;
    scene.view.peers[0].suspect = true;
    CHECK(scene.nothing());
    scene.view.peers[0].suspect = false;
    scene.service.generation = mine.generation = 2;
    CHECK(scene.nothing());
  }
  SUBCASE("of two that back off the lower goes") {
    mine.backing_off = other.backing_off = true;
    mine.state = other.state = TaskState::kReady;
    CHECK(scene.nothing());
    other.term = 4;
    CHECK(scene.only(ActionKind::kDrop, 3));
  }
}

TEST_CASE("row 4: the target of an allowed move starts beside the source, which goes on") {
  Scene scene;
  scene.view.facts.target = node(6);
  scene.view.facts.move_to = kMe;
  scene.copy(6, 4);
  REQUIRE(scene.only(ActionKind::kStart, 4));
  CHECK(scene.actions()[0].moving);
  scene.view.facts.outgrown = true;  // it would start what it is updated from
  scene.view.open = false;
  CHECK(scene.nothing());
  scene.view.open = true;
  REQUIRE(scene.only(ActionKind::kStart, 4));
  CHECK(next_term(scene.view, {}) == 5);
  TaskRecord& mine = scene.copy(5, 5, TaskState::kStarting);
  mine.moving = true;
  CHECK(scene.nothing());
  scene.view.peers.clear();
  mine.state = TaskState::kRunning;
  CHECK(scene.only(ActionKind::kSettle, 4));

  Scene source;
  source.view.facts.target = kMe;
  source.view.facts.move_to = node(6);
  source.copy(5, 4);
  TaskRecord& target = source.copy(6, 5, TaskState::kStarting);
  target.moving = true;
  CHECK(source.nothing());
  target.state = TaskState::kRunning;
  CHECK(source.only(ActionKind::kAsk, 5));
}

TEST_CASE("row 5: the lower asks, and stops only when the higher confirms this nonce") {
  Scene scene;
  TaskRecord& mine = scene.copy(5, 1);
  TaskRecord& other = scene.copy(6, 1);  // the same term: the node id decides
  const auto first = scene.actions();
  REQUIRE(scene.only(ActionKind::kAsk, 5));
  mine.ask = 42;
  scene.asked = first[0].asked;
  CHECK(scene.nothing());
  other.confirmations = {{.asker = kMe, .nonce = 41}, {.asker = node(7), .nonce = 42}};
  CHECK(scene.nothing());
  other.confirmations = {{.asker = kMe, .nonce = 42}};
  CHECK(scene.only(ActionKind::kYield, 5));
  SUBCASE("not while its node is suspect; and asks anew later") {
    scene.view.peers[0].suspect = true;
    CHECK(scene.only(ActionKind::kUnask, 5));
  }
  SUBCASE("not if it is not healthy any more") {
    other.health = Health::kUnhealthy;
    CHECK(scene.only(ActionKind::kUnask, 5));
  }
  SUBCASE("another set of higher copies: another nonce") {
    scene.copy(7, 3);
    CHECK(scene.only(ActionKind::kAsk, 5));
  }
  SUBCASE("a lower copy is no reason") {
    mine.term = 2;
    CHECK(scene.only(ActionKind::kUnask, 5));
  }
}

TEST_CASE("rows 5 and 6: of two sides' copies the one that runs what is asked for stays") {
  Scene scene;
  TaskRecord& mine = scene.copy(5, 1);
  TaskRecord& other = scene.copy(6, 2);
  SUBCASE("mine") {
    scene.service.generation = mine.generation = 2;
    CHECK(scene.nothing());
    other.ask = 7;
    REQUIRE(scene.only(ActionKind::kConfirm, 6));
    CHECK(scene.actions()[0].confirmations[0].nonce == 7);
    scene.view.open = false;  // what it is to run is not settled yet
    CHECK(scene.only(ActionKind::kAsk, 5));
  }
  SUBCASE("the other") {
    scene.service.generation = other.generation = 2;
    mine.term = 3;
    CHECK(scene.only(ActionKind::kAsk, 5));
  }
}

TEST_CASE("row 6: the higher confirms if it is healthy, asks nobody and is not stopping") {
  Scene scene;
  TaskRecord& mine = scene.copy(5, 3);
  TaskRecord& other = scene.copy(6, 1);
  CHECK(scene.nothing());
  other.ask = 42;
  const auto all = scene.actions();
  REQUIRE(scene.only(ActionKind::kConfirm, 6));
  REQUIRE(all[0].confirmations.size() == 1);
  CHECK(all[0].confirmations[0].asker == node(6));
  CHECK(all[0].confirmations[0].nonce == 42);
  SUBCASE("once") {
    mine.confirmations = all[0].confirmations;
    CHECK(scene.nothing());
    other.ask = 0;
    CHECK(scene.only(ActionKind::kConfirm, 6));  // taken back
  }
  SUBCASE("not while it starts") {
    mine.health = Health::kStarting;
    CHECK(scene.actions()[0].kind != ActionKind::kConfirm);
  }
  SUBCASE("not while it stops") {
    mine.desired = TaskState::kShutdown;
    CHECK(scene.nothing());
  }
  SUBCASE("not while it asks itself") {
    scene.copy(7, 9);
    for (const Action& action : scene.actions()) CHECK(action.kind != ActionKind::kConfirm);
  }
}

TEST_CASE("row 7: what is removed, scaled away or evicted stops, once synced") {
  Scene scene;
  TaskRecord& mine = scene.copy(5, 1);
  SUBCASE("removed") {
    scene.view.service = nullptr;
  }
  SUBCASE("scaled away") {
    scene.service.spec.replicas = 1;
  }
  SUBCASE("evicted") {
    scene.view.facts.evicted = true;
  }
  SUBCASE("another service took the name") {
    mine.service_id = "web-0";
  }
  CHECK(scene.only(ActionKind::kStop, 7));
  scene.view.synced = false;
  CHECK(scene.nothing());
}

TEST_CASE("row 7: a global copy of an identity that this host had before stops") {
  Scene scene;
  NodeId before;
  before.key[0] = 77;
  scene.service.spec.mode = ServiceMode::kGlobal;
  scene.view.slot = {scene.service.name, 0, before};
  TaskRecord& mine = scene.copy(5, 1);
  mine.slot = scene.view.slot;
  CHECK(scene.only(ActionKind::kStop, 7));
  scene.view.slot.node = scene.view.self;
  mine.slot = scene.view.slot;
  CHECK(scene.nothing());
}

TEST_CASE("update: an open generation replaces, a closed one waits") {
  Scene scene;
  TaskRecord& mine = scene.copy(5, 1);
  scene.service.generation = 2;
  CHECK(scene.only(ActionKind::kReplace, 0));
  SUBCASE("not where the copy may not stay: it moves, and is updated there") {
    scene.view.facts.elsewhere = true;
    CHECK(scene.nothing());
  }
  SUBCASE("start-first cannot be where two of them cannot") {
    scene.service.spec.update.start_first = true;
    scene.view.facts.alone = true;
    CHECK(scene.only(ActionKind::kReplace, 0));
  }
  SUBCASE("start-first begins the new beside the old, then stops the old") {
    scene.service.spec.update.start_first = true;
    CHECK(scene.only(ActionKind::kStart, 0));
    TaskRecord& next = scene.copy(5, 2, TaskState::kStarting);
    CHECK(scene.nothing());
    next.state = TaskState::kRunning;
    REQUIRE(scene.only(ActionKind::kStop, 0));
    CHECK(scene.actions()[0].task_id == mine.id);
  }
  scene.view.open = false;
  CHECK((mine.generation == 2 || scene.view.own.size() > 1 || scene.nothing()));
}

TEST_CASE("restarts: at once, then doubling to the cap, and anew after a good run") {
  Rng rng(1);
  Restarts restarts;
  RestartPolicy policy;
  CHECK(restarts.failed(policy, {}, rng) == Duration{});
  Duration base = std::chrono::seconds(1);
  for (int i = 0; i < 12; ++i, base = std::min(2 * base, kMaxBackOff)) {
    const Duration wait = restarts.failed(policy, {}, rng);
    CHECK(wait >= base);
    CHECK(wait <= base + base / 10);
  }
  CHECK(restarts.failed(policy, std::chrono::seconds(61), rng) > std::chrono::minutes(4));
  CHECK(restarts.failed(policy, std::chrono::hours(1), rng) == Duration{});
  policy.delay = std::chrono::seconds(30);
  CHECK(restarts.failed(policy, {}, rng) >= std::chrono::seconds(30));
}

TEST_CASE("restarts: a delay that the service sets is kept from the first failure on") {
  Rng rng(1);
  Restarts restarts;
  RestartPolicy policy;
  policy.delay = std::chrono::seconds(30);
  for (int i = 0; i < 5; ++i) {
    const Duration wait = restarts.failed(policy, {}, rng);
    CHECK(wait >= std::chrono::seconds(30));
    CHECK(wait <= std::chrono::seconds(33));
  }
}

TEST_CASE("restarts: the policy's condition and its last attempt") {
  Restarts restarts;
  RestartPolicy policy;
  CHECK(restarts.allowed(policy, true));
  policy.condition = RestartCondition::kOnFailure;
  CHECK_FALSE(restarts.allowed(policy, true));
  CHECK(restarts.allowed(policy, false));
  policy.max_attempts = 2;
  restarts.attempts = 2;
  CHECK_FALSE(restarts.allowed(policy, false));
  policy = {};
  policy.condition = RestartCondition::kNone;
  CHECK_FALSE(restarts.allowed(policy, false));
  CHECK(exit_words(1, false, {}) == "task: non-zero exit (1)");
  CHECK(waiting_words(std::chrono::milliseconds(7500), 4) == "restarting in 8 s (failure 4)");
}

TEST_CASE("row 9: a task that is down at the heal tries again on its anonymous volume") {
  Scene scene;
  scene.view.facts.contested = true;
  TaskRecord& mine = scene.copy(5, 1, TaskState::kReady);
  mine.backing_off = true;
  scene.copy(6, 2).side = 1;
  scene.view.peers[0].separation = {2, true};
  CHECK(scene.only(ActionKind::kDrop, 3));
  mine.exclusive_volumes = true;
  REQUIRE(scene.only(ActionKind::kClaim, 9));
  mine.moving = scene.actions()[0].moving;
  mine.term = 3;
  scene.view.peers[0].separation = {};
  CHECK(scene.nothing());
  mine.moving = false;  // it has failed again, long after the partition
  CHECK(scene.only(ActionKind::kDrop, 3));
}

TEST_CASE("row 9: the larger side claims the slot, and on a tie the task that ran before") {
  struct Row {
    const char* what;
    uint32_t nodes;
    Separation mine;
    uint32_t theirs;
    bool earlier;
    bool claims;
  };
  for (const Row& row : std::initializer_list<Row>{
           {"larger", 3, {2, true}, 1, false, true},
           {"smaller", 3, {1, true}, 2, true, false},
           {"tie, earlier", 3, {1, true}, 1, true, true},
           {"tie, later", 3, {1, true}, 1, false, false},
           {"only the other node noticed", 3, {}, 1, true, true},
           {"frozen beside a majority", 3, {}, 2, true, false},
           {"older agent, larger", 3, {2, true}, 0, true, true},
           {"older agent, tie", 2, {1, true}, 0, true, true},
           {"older agent, perhaps smaller", 3, {1, true}, 0, true, false},
           {"both booted apart", 2, {1, false}, 0, true, false},
           {"no partition", 3, {}, 0, true, false},
       }) {
    INFO(std::string(row.what));
    Scene scene;
    scene.view.facts.contested = true;
    scene.view.roster_size = scene.view.alive = row.nodes;
    scene.copy(5, 1).held_since = {row.earlier ? 10 : 30};
    TaskRecord& other = scene.copy(6, 2);
    other.created = {20};
    other.side = row.theirs;
    scene.view.peers[0].separation = row.mine;
    CHECK((row.claims ? scene.only(ActionKind::kClaim, 9) : scene.only(ActionKind::kAsk, 5)));
    other.moving = true;
    CHECK(scene.only(ActionKind::kAsk, 5));
    other.moving = false;
    scene.view.own[0].claims = kMaxClaims;
    CHECK(scene.only(ActionKind::kAsk, 5));
  }
}

TEST_CASE("row 9: the task that a user's move has started stays, until the slot moves again") {
  Scene scene;
  scene.view.facts.contested = true;
  scene.view.roster_size = scene.view.alive = 3;
  TaskRecord& mine = scene.copy(5, 1);
  TaskRecord& other = scene.copy(6, 2);
  mine.exclusive_volumes = other.exclusive_volumes = true;
  other.created = {20};
  other.side = 1;
  scene.view.peers[0].separation = {2, true};
  CHECK(scene.only(ActionKind::kClaim, 9));
  other.moved = {MoveCause::kRequested, "n5", {100}};
  CHECK(scene.only(ActionKind::kAsk, 5));
  mine.moved = {MoveCause::kHostDown, "n6", {200}};
  CHECK(scene.only(ActionKind::kClaim, 9));

  other.side = 2;
  scene.view.peers[0].separation = {1, true};
  CHECK(scene.only(ActionKind::kAsk, 5));
  mine.moved.cause = MoveCause::kRequested;
  CHECK(scene.only(ActionKind::kClaim, 9));
  other.generation = ++scene.service.generation;  // the larger side has updated it
  CHECK(scene.only(ActionKind::kClaim, 9));
}

TEST_CASE("row 10: a larger side that booted first does not claim the slot from its data") {
  Scene scene;
  scene.view.facts.contested = true;
  scene.view.roster_size = scene.view.alive = 3;
  scene.copy(5, 1).held_since = {10};
  TaskRecord& other = scene.copy(6, 2);
  other.created = other.held_since = {20};
  other.exclusive_volumes = true;
  scene.view.peers[0].separation = {2, false};
  CHECK(scene.only(ActionKind::kClaim, 9));
  scene.copy(6, 1, TaskState::kFailed).since = other.created;  // found stopped at its boot
  CHECK(scene.only(ActionKind::kAsk, 5));
}

}  // namespace plan_test
