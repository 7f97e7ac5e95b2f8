#include <doctest/doctest.h>

#include "../api/fake_cluster.h"
#include "base/json.h"
#include "probes/cluster_view.h"
#include "probes/port_probe.h"
#include "projects/operations/drill_plan.h"
#include "projects/operations/drill_record.h"
#include "projects/operations/runner.h"

namespace kith::drill_test {

using namespace std::chrono_literals;
using Phase = CopySet::Phase;
using State = Operation::State;
using enum Drill::Step;

const NodeId kHome = test::make_node(8, "nas").view.id;
const NodeId kStandby = test::make_node(9, "nuc").view.id;

/// The runner of a drill, in a cluster that is what each test says.
struct Drilled {
  Now now{Instant(1h), {1'800'000'000'000}};
  std::vector<NodeEntry> nodes = {test::make_node(8, "nas"), test::make_node(9, "nuc")};
  ServiceEntry web =
      test::make_service("web", R"({"Name":"web","Labels":{"com.docker.stack.namespace":"blog"},)"
                                R"("TaskTemplate":{"ContainerSpec":{"Image":"i"}}})");
  PlacementView placement;
  Ring ring{placement};
  Assignment assignment;
  StoragePlan plan{{}, {}, {{.phase = Phase::kServing, .members = {{"web", 1, {}}}}}};
  CopySet& set = plan.copy_sets.front();
  bool up = true;
  Health health = Health::kNone;
  PortAnswer port = PortAnswer::kServes;
  std::string refusal;  ///< of each move
  bool disk_full = false;
  std::optional<op::Runner> runner;
  std::vector<NodeId> moves;  ///< that it has asked for in the last `after`
  size_t probes = 0;

  Drilled() {
    set.primary = kHome;
    set.policy.project = "blog";
    const Drill first{.id = 1,
                      .home = kHome,
                      .standby = kStandby,
                      .home_name = "nas",
                      .standby_name = "nuc",
                      .ports = {{"10.0.0.9", 80, PortAnswer::kServes}},
                      .started = now.wall};
    runner.emplace(op::operation_of("blog", first), false, now.mono);
    after(0s);
  }

  [[nodiscard]] const Drill& drill() const { return runner->record().drill; }
  [[nodiscard]] State state() const { return runner->record().state; }
  void restart() { runner.emplace(Operation(runner->record()), true, now.mono); }

  [[nodiscard]] ClusterView view() const {
    ClusterView out{.self = kHome, .now = now, .nodes = nodes, .services = {web}};
    if (up) out.tasks.emplace_back(test::make_task(web.doc, 1, set.primary)).health = health;
    out.placement.emplace(FailoverInput{placement, ring, assignment, {}, plan});
    return out;
  }
  void perform(const op::Action& action) {
    if (const auto* move = std::get_if<op::HandOver>(&action)) {
      moves.push_back(move->to);
      return runner->answered(refusal.empty() ? Result<std::string>("{}") : fail(refusal),
                              now.mono);
    }
    REQUIRE(std::holds_alternative<op::ProbePort>(action));
    ++probes;
    runner->answered(std::to_string(static_cast<int>(port)), now.mono);
  }
  /// Lets the runner go on until it waits.
  const std::vector<NodeId>& after(Duration time) {
    now.mono += time;
    now.wall.ms += time / 1ms;
    if (time != 0s) moves.clear();
    do {
      const op::Runner::Order order = runner->advance(view());
      if (std::holds_alternative<op::Runner::Store>(order)) runner->stored(!disk_full, now.mono);
      if (const auto* action = std::get_if<op::Action>(&order)) perform(*action);
    } while (runner->next_deadline() <= now.mono);
    return moves;
  }
  /// It has asked for the move. That copies for 4 s, and the project is then stopped for 2 s.
  void switch_to(const NodeId& host) {
    REQUIRE(moves == std::vector{host});
    set.phase = Phase::kCopying;
    CHECK(after(4s).empty());
    set.phase = Phase::kHandingOver;
    CHECK(after(1s).empty());
    set.phase = Phase::kServing;
    set.primary = host;
    after(1s);
    REQUIRE(drill().step == (host == kHome ? kCheckingHome : kCheckingStandby));
  }
  void stay_healthy() {
    up = true;
    port = PortAnswer::kServes;
    after(0s);
    after(5s);
  }
};

TEST_CASE_FIXTURE(Drilled,
                  "drill: an outage lasts from the stop until the project stays up and answers") {
  up = false;
  switch_to(kStandby);
  after(1s);
  CHECK(probes == 0);
  up = true;
  port = PortAnswer::kClosed;
  after(3s);
  CHECK(probes == 1);
  stay_healthy();
  switch_to(kHome);
  stay_healthy();
  CHECK(state() == State::kFinished);
  CHECK(drill().step == kDone);
  CHECK(drill().error == "");
  CHECK(drill().outage_there == 6s);
  CHECK(drill().outage_back == 2s);
}

TEST_CASE_FIXTURE(Drilled, "drill: the wait for a first health check is no outage if it answers") {
  health = Health::kStarting;
  port = PortAnswer::kClosed;
  switch_to(kStandby);
  port = PortAnswer::kServes;
  after(1s);
  after(30s);
  CHECK(drill().step == kCheckingStandby);
  health = Health::kHealthy;
  Duration expected = 3s;
  SUBCASE("it goes on answering") {}
  SUBCASE("it has stopped answering") {
    port = PortAnswer::kClosed;
    after(1s);
    expected = 34s;
  }
  stay_healthy();
  CHECK(drill().outage_there == expected);
}

TEST_CASE_FIXTURE(Drilled, "drill: it ends when its home keeps refusing the project") {
  switch_to(kStandby);
  refusal = "its disk is full";
  stay_healthy();
  CHECK(after(5s) == std::vector{kHome});
  after(25s);
  CHECK(state() == State::kFailed);
  CHECK(drill().step == kDone);
  CHECK(drill().error == "it cannot return to nas: its disk is full");
}

TEST_CASE_FIXTURE(Drilled, "drill: a port that stays silent fails it, and the project goes home") {
  port = PortAnswer::kClosed;
  switch_to(kStandby);
  after(2min);
  switch_to(kHome);
  stay_healthy();
  CHECK(state() == State::kUndone);
  CHECK(drill().error == "on nuc, 10.0.0.9:80 does not answer as before");
  CHECK(!drill().outage_back);
}

TEST_CASE_FIXTURE(Drilled,
                  "drill: it never moves away from a host that cannot send its last writes") {
  switch_to(kStandby);
  runner->signal(OperationSignal::kCancel, now.mono);
  SUBCASE("down") {
    set.phase = Phase::kHostDown;
  }
  SUBCASE("unfit") {
    set.unfit[kStandby] = {};
  }
  for (Duration time{}; time <= 10min; time += 10s) CHECK(after(10s).empty());
  CHECK(state() == State::kFailed);
  CHECK(drill().error == "it was cancelled; it did not switch to nas within 10 min");
}

TEST_CASE_FIXTURE(Drilled, "drill: it cancels the move to a standby that goes down") {
  REQUIRE(moves == std::vector{kStandby});
  set.phase = Phase::kCopying;
  nodes.back().view.liveness = Liveness::kDead;
  CHECK(after(1s) == std::vector{kHome});
  CHECK(drill().interrupted);
  CHECK(drill().error == "nuc went down during the drill");
}

TEST_CASE_FIXTURE(Drilled,
                  "drill: a home that restarts takes the project back, but not hours later") {
  switch_to(kStandby);
  restart();
  CHECK(after(1s) == std::vector{kHome});
  CHECK(drill().error == "nas restarted during the drill");
  restart();
  CHECK(after(2h).empty());
  CHECK(after(1s).empty());
  CHECK(drill().step == kDone);
}

TEST_CASE_FIXTURE(Drilled, "drill: it does not move back before the disk has taken that step") {
  switch_to(kStandby);
  disk_full = true;
  stay_healthy();
  CHECK(after(1min).empty());
  CHECK(drill().step == kCheckingStandby);
  disk_full = false;
  CHECK(after(op::Runner::kStoreAgain) == std::vector{kHome});
}

TEST_CASE_FIXTURE(Drilled, "drill: its record is read back, and fails while its home is away") {
  Loop loop;
  test::FakeCluster cluster(loop);
  Drill record = drill();
  record.outage_there = 1234ms;
  bool stored = false;
  cluster.create_data(DataKind::kConfig, drill_config("blog"), drill_labels("blog", record), "", "",
                      [&](const Result<std::string>& done) { stored = done.has_value(); });
  REQUIRE(loop.run_until([&] { return stored; }, 10s));
  CHECK(stored_drills(cluster.data(DataKind::kConfig)).at("blog") == record);
  CHECK(drill_json(record, cluster_view(cluster))["summary"] ==
        "Failed: nas went down during the drill");
}

TEST_CASE("drill: a site must give a page, or the status that it gave before") {
  const DrillPort locked{.address = {}, .site = "vault.lan", .status = 401};
  CHECK(site_answer(locked, 401) == PortAnswer::kServes);
  CHECK(site_answer(locked, 200) == PortAnswer::kServes);
  for (const uint16_t status : std::vector<uint16_t>{0, 404, 502})
    CHECK(site_answer(locked, status) < PortAnswer::kServes);
}

TEST_CASE("drill: a probe tells a page from a proxy's error, another protocol and a closed port") {
  Loop loop;
  Endpoint address;
  const auto probe = [&] {
    std::optional<PortAnswer> answer;
    const PortProbe asking(loop, address, PortAnswer::kServes,
                           [&](PortAnswer got) { answer = got; });
    REQUIRE(loop.run_until([&] { return answer.has_value(); }, 20s));
    return *answer;
  };
  using enum PortAnswer;
  for (const auto& row : {std::pair("HTTP/1.1 302 Found\r\n", kServes),
                          {"HTTP/1.1 502 Bad Gateway\r\n", kSpeaks},
                          {"-ERR\r\n", kSpeaks},
                          {"", kAccepts}}) {
    ByteStream peer;
    const auto server =
        Listener::open(loop, StreamAddress::at({"127.0.0.1", 0}), {}, [&](ByteStream stream) {
          peer = std::move(stream);
          if (*row.first != '\0') peer.write(row.first);
          peer.shutdown();
        });
    REQUIRE(server);
    address = server->address().tcp;
    CHECK(probe() == row.second);
  }
  CHECK(probe() == kClosed);
}

}  // namespace kith::drill_test
