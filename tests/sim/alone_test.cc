// Blackouts, `kith start --alone`, and hosts that cannot write: docs/design/failover.md.

#include "copied.h"
#include "failover/forecast.h"

namespace kith::sim::alone_test {
namespace {

/// Two data hosts, and a third that only votes.
struct Site : Copied {
  explicit Site(uint64_t seed) : Copied(seed, 3, "quorum"), witness(3 - first - second) {
    world.host(witness).engine().stop_engine();
    world.run_for(5s);
  }
  void blackout() {
    for (size_t host = 0; host < world.size(); ++host) world.host(host).crash();
  }
  void boot(std::initializer_list<size_t> hosts) {
    for (const size_t host : hosts) {
      world.host(host).disk().set_full(false);
      reboot(host);
      if (host == witness) world.host(host).engine().stop_engine();
    }
  }
  Answer start_alone(size_t host) { return world.ask(host, StartAlone{{name, 1, {}}}); }
  [[nodiscard]] bool reports(size_t host, std::string_view code) const {
    const StatusReport status = world.host(host).node().status(world.host(host).now());
    return std::ranges::count(status.problems, code, &Reason::name) != 0 ||
           std::ranges::count(status.symptoms, code, &Symptom::code) != 0;
  }

  size_t witness;
};

}  // namespace

TEST_CASE(
    "sim: a primary that was started alone runs on, and is protected when the others return") {
  Site at(1201);
  at.blackout();
  at.boot({at.first});
  at.world.run_for(40s);
  REQUIRE(at.where().empty());
  REQUIRE(at.start_alone(at.first).result);
  at.comes_to(at.first, 10s);
  CHECK(at.reports(at.first, "runs_alone"));
  at.world.host(at.first).crash();
  at.boot({at.first});
  at.comes_to(at.first, 30s);
  const auto starts = at.world.host(at.first).engine().starts();
  at.world.host(at.first).kill_agent();
  at.world.start(at.first);
  at.world.run_for(60s);
  at.boot({at.second, at.witness});
  for (int second = 0; second < 50; ++second) {
    at.world.run_for(1s);
    REQUIRE(at.where() == std::vector{at.first});
  }
  CHECK(at.world.host(at.first).engine().starts() == starts);
  CHECK_FALSE(at.reports(at.witness, "runs_alone"));
  CHECK_FALSE(at.lists_a_conflict(at.witness));

  const Folder written = at.data(at.first);
  at.world.run_for(3s);
  at.world.net().isolate(at.first, 3);
  at.comes_to(at.second, 30s);
  CHECK(written.within(at.data(at.second)));
}

TEST_CASE("sim: no standby takes over from a host that still runs alone") {
  Site at(1202);
  at.blackout();
  at.boot({at.first});
  at.world.run_for(15s);
  REQUIRE(at.start_alone(at.first).result);
  at.boot({at.second, at.witness});
  at.world.run_for(8s);
  at.world.net().isolate(at.first, 3);
  at.world.run_for(4min);
  CHECK(at.where() == std::vector{at.first});
}

TEST_CASE("sim: if both sides wrote around a start alone, both histories stay, as a fault") {
  Site at(1203);
  const size_t winner = at.second;
  SUBCASE("the others were only cut off, and the user's start wins") {
    at.world.net().isolate(at.second, 3);
    at.world.run_for(20s);
    REQUIRE(at.start_alone(at.second).result);
    at.world.run_for(30s);
    REQUIRE(at.where().size() == 2);
    at.world.net().heal_all();
  }
  SUBCASE("the others took over while the lone host was off, and keep serving") {
    at.blackout();
    at.boot({at.first});
    at.world.run_for(20s);
    REQUIRE(at.start_alone(at.first).result);
    at.world.run_for(30s);
    at.blackout();
    at.boot({at.second, at.witness});
    at.comes_to(at.second, 60s);
    at.world.run_for(20s);
    at.boot({at.first});
  }
  const Folder lost = at.data(at.first);
  const Folder written = at.data(winner);
  at.world.run_for(60s);
  REQUIRE(at.where() == std::vector{winner});
  CHECK(written.within(at.data(winner)));
  CHECK(std::ranges::any_of(at.copiers.disk(at.first).aside,
                            [&](const auto& kept) { return lost.within(kept.second); }));
  CHECK(at.reports(at.witness, "two_histories"));
  CHECK_FALSE(at.reports(at.witness, "runs_alone"));
}

TEST_CASE("sim: a start alone needs a whole copy, and no primary that is up") {
  Copied at(1204, 3, "quorum");
  const auto refusal = [&](size_t host) {
    const Answer answer = at.world.ask(host, StartAlone{{at.name, 1, {}}});
    return answer.error.value_or(Error{}).message;
  };
  CHECK(refusal(at.second).find("is up and has the newest data") != std::string::npos);
  for (const size_t host : {at.first, at.second}) at.world.host(host).crash();
  at.world.run_for(30s);
  CHECK(refusal(3 - at.first - at.second).find("no whole copy") != std::string::npos);
}

TEST_CASE("sim: a voter that cannot write does not count in a failover") {
  Site at(1205);
  at.world.host(at.witness).disk().set_full(true);
  SUBCASE("that is known") {
    at.world.run_for(15s);
    for (const size_t host : {at.first, at.second, at.witness})
      CHECK((at.reports(host, "cannot_store") && !at.reports(host, "data_dir_unwritable")));
    const FailoverInput input = at.world.host(at.second).node().failover_input();
    CHECK(forecast_services(input).at(at.name).reason.code == ReasonCode::kVotersDown);
  }
  SUBCASE("it has just begun") {}
  at.world.host(at.first).crash();
  at.world.run_for(12s);
  for (int second = 0; second < 40; ++second) {
    REQUIRE(at.where().empty());
    at.world.run_for(1s);
  }
  CHECK(at.reports(at.second, "voters_uninformed"));
  at.world.host(at.witness).disk().set_full(false);
  at.comes_to(at.second, 30s);
}

TEST_CASE("sim: a primary stops only if no majority can store that its standby is too old") {
  Site at(1206);
  bool stored = false;
  SUBCASE("the witness's disk fails first") {}
  SUBCASE("it fails later") {
    stored = true;
  }
  at.world.host(at.witness).disk().set_full(!stored);
  at.world.host(at.second).crash();
  at.world.run_for(4min);
  CHECK(at.where() == std::vector{at.first});
  at.world.run_for(stored ? 7min : 1min);
  at.world.host(at.witness).disk().set_full(true);
  at.world.run_for(20s);
  CHECK(at.where().size() == (stored ? 1 : 0));
  REQUIRE(at.start_alone(at.first).result);
  at.comes_to(at.first);
}

TEST_CASE("sim: after a blackout, a standby that lacks writes gives the primary three minutes") {
  Site at(1207);
  SUBCASE("the primary could store that") {}
  SUBCASE("it could only tell the others") {
    at.world.host(at.first).disk().set_full(true);
  }
  at.world.host(at.second).crash();
  at.world.run_for(15s);
  at.blackout();
  at.world.run_for(1h);
  at.boot({at.second, at.witness});
  at.world.run_for(170s);
  CHECK(at.world.host(at.second).engine().starts() == 0);
  at.comes_to(at.second, 30s);
}

TEST_CASE("sim: a live primary with a working disk loses no write to a takeover") {
  Site at(1208);
  at.copiers.blocked = true;
  at.world.run_for(15s);
  at.world.host(at.first).engine().stop_engine();
  const Folder last = at.data(at.first);
  at.world.run_for(2min);
  REQUIRE(at.where().empty());
  CHECK(status_says(at.world, at.second, "kith move quorum.1 " + at.world.host(at.second).name()));
  SUBCASE("the last round arrives") {
    at.copiers.blocked = false;
    at.comes_to(at.second, 30s);
    CHECK(last.within(at.data(at.second)));
  }
  SUBCASE("a user gives the writes up") {
    REQUIRE(at.move(at.second).result);
    at.comes_to(at.second, 30s);
  }
}

TEST_CASE("sim: a stopped service stays on its host while Docker is down there") {
  Site at(1211);
  const auto scale = [&](uint32_t replicas) {
    const Node& node = at.world.host(at.first).node();
    REQUIRE(at.world
                .ask(at.first, UpdateService{node.catalog().services().at(at.name)->id,
                                             index_of(node.documents(), service_key(at.name)),
                                             people::copied_spec(at.name, 2, replicas)})
                .result);
  };
  scale(0);
  at.world.run_for(10s);
  at.world.host(at.first).engine().stop_engine();
  at.world.run_for(60s);
  at.world.host(at.first).engine().start_engine();
  at.world.run_for(10s);
  scale(1);
  at.comes_to(at.first, 30s);
}

TEST_CASE("sim: a last round does not cover what the owner may have changed long after it") {
  Site at(1212);
  at.world.host(at.first).engine().stop_engine();
  at.world.run_for(10s);
  at.copiers.blocked = true;
  at.world.run_for(60s);
  CHECK(at.where().empty());
  at.copiers.blocked = false;
  at.comes_to(at.second, 30s);
}

TEST_CASE("sim: a silent copier is reported on every host within 30 s, and stops nothing") {
  Site at(1209);
  at.copiers.hung = {at.first};
  at.world.run_for(30s);
  for (const size_t host : {at.first, at.second, at.witness})
    CHECK(at.reports(host, "standby_lags"));
  at.world.run_for(2min);
  CHECK(at.where() == std::vector{at.first});
}

TEST_CASE("sim: a failed disk is still named after its copies have gone elsewhere") {
  Copied at(1210, 3, "quorum");
  at.copiers.set_read_only(at.second, true);
  at.world.run_for(2min);
  const size_t third = 3 - at.first - at.second;
  REQUIRE(std::ranges::count(at.standbys(), third) == 1);
  CHECK(
      status_says(at.world, third, at.world.host(at.second).name() + " can no longer hold a copy"));
}

}  // namespace kith::sim::alone_test
