#include <doctest/doctest.h>

#include "api/projects/drill_driver.h"
#include "base/json.h"
#include "cluster/cluster_view.h"
#include "cluster/port_probe.h"
#include "fake_cluster.h"
#include "projects/drill_record.h"

namespace kith::drill_test {

using namespace std::chrono_literals;
using Action = DrillRun::Action;
using Phase = CopySet::Phase;
using enum Drill::Step;

const NodeId kHome = *NodeId::from_hex(std::string(64, '1'));
const NodeId kStandby = *NodeId::from_hex(std::string(64, '2'));

struct Drilled {
  Now now{};
  CopySet set{.phase = Phase::kServing, .members = {}, .primary = kHome};
  DrillFacts facts{&set};
  DrillRun run{
      {.id = 1, .home = kHome, .standby = kStandby, .home_name = "nas", .standby_name = "nuc"},
      false,
      now};

  Action after(Duration time) {
    now.mono += time;
    now.wall.ms += time / 1ms;
    return run.advance(facts, now);
  }
  /// It copies for 7 s, and is then stopped for 2 s.
  void switch_to(const NodeId& host) {
    REQUIRE(after(0s) == Action::kMove);
    REQUIRE(run.record().target() == host);
    set.phase = Phase::kCopying;
    CHECK(after(7s) == Action::kWait);
    set.phase = Phase::kHandingOver;
    CHECK(after(1s) == Action::kWait);
    set.phase = Phase::kServing;
    set.primary = host;
    after(1s);
    REQUIRE(run.record().checks());
  }
  void stay_healthy() {
    facts = {&set};
    after(0s);
    after(DrillRun::kSteady);
  }
};

TEST_CASE_FIXTURE(Drilled,
                  "drill: an outage lasts from the stop until the project stays up and answers") {
  switch_to(kStandby);
  after(0s);
  facts.unhealthy = "web is not up";
  CHECK(after(1s) == Action::kWait);
  facts = {.set = &set, .silent_port = "10.0.0.9:80"};
  CHECK(after(3s) == Action::kProbe);
  stay_healthy();
  switch_to(kHome);
  stay_healthy();
  CHECK(run.record().step == kDone);
  CHECK(run.record().error == "");
  CHECK(run.record().outage_there == 6s);
  CHECK(run.record().outage_back == 2s);
}

TEST_CASE_FIXTURE(Drilled, "drill: it ends when its home keeps refusing the project") {
  switch_to(kStandby);
  stay_healthy();
  facts.refused = "its disk is full";
  CHECK(after(1s) == Action::kMove);
  after(DrillRun::kRefusalLimit);
  CHECK(run.record().step == kDone);
  CHECK(run.record().error == "it cannot return to nas: its disk is full");
}

TEST_CASE_FIXTURE(Drilled, "drill: a port that stays silent fails it, and the project goes home") {
  switch_to(kStandby);
  facts.silent_port = "10.0.0.9:80";
  after(0s);
  after(DrillRun::kAnswerLimit);
  switch_to(kHome);
  stay_healthy();
  CHECK(run.record().step == kDone);
  CHECK(run.record().error == "on nuc, 10.0.0.9:80 does not answer as before");
  CHECK(!run.record().outage_back);
}

TEST_CASE_FIXTURE(Drilled,
                  "drill: it never moves away from a host that cannot send its last writes") {
  switch_to(kStandby);
  stay_healthy();
  SUBCASE("down") {
    set.phase = Phase::kHostDown;
  }
  SUBCASE("unfit") {
    set.unfit[kStandby] = {};
  }
  for (Duration time{}; time < DrillRun::kSwitchLimit; time += 10s)
    CHECK(after(10s) == Action::kWait);
  CHECK(run.record().step == kDone);
  CHECK(run.record().error == "it did not switch to nas within 10 min");
}

TEST_CASE_FIXTURE(Drilled, "drill: it cancels the move to a standby that goes down") {
  REQUIRE(after(0s) == Action::kMove);
  set.phase = Phase::kCopying;
  facts.standby_up = false;
  after(1s);
  CHECK(after(0s) == Action::kMove);
  CHECK(run.record().target() == kHome);
  CHECK(run.record().interrupted);
}

TEST_CASE_FIXTURE(Drilled,
                  "drill: a home that restarts takes the project back, but not hours later") {
  switch_to(kStandby);
  run = DrillRun(run.record(), true, now);
  CHECK(run.record().error == "nas restarted during the drill");
  CHECK(after(0s) == Action::kMove);
  now.wall.ms += 2h / 1ms;
  run = DrillRun(run.record(), true, now);
  CHECK(after(0s) == Action::kWait);
  CHECK(run.record().step == kDone);
}

TEST_CASE_FIXTURE(Drilled, "drill: its record is read back, and fails while its home is away") {
  Loop loop;
  test::FakeCluster cluster(loop);
  Drill drill = run.record();
  drill.ports = {{"10.0.0.9", 80, PortAnswer::kServes}};
  drill.started = {1'800'000'000'000};
  drill.outage_there = 1234ms;
  bool stored = false;
  store_drill(cluster, "blog", drill, [&](const Status& done) { stored = done.has_value(); });
  REQUIRE(loop.run_until([&] { return stored; }, 10s));
  CHECK(stored_drills(cluster.data(DataKind::kConfig)).at("blog") == drill);
  CHECK(drill_json(drill, view_of(cluster))["summary"] == "Failed: nas went down during the drill");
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
