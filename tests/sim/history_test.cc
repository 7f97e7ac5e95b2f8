// What the history says of a protected host, with the real promotions and recorders.

#include "check_history.h"
#include "fake_crypto.h"
#include "fake_unit.h"
#include "life.h"
#include "scenario.h"

namespace kith::sim {
namespace {

struct RecordedHost {
  RecordedHost() {
    use_fake_crypto();
    world.host(2).no_docker = true;
    world.start_all();
    within(world, 30s, "the hosts meet", [&] { return world.converged(); });
    unit.add({.name = "base"});
    unit.add({.name = "mail", .on_usb = true});
    world.run_for(3s);
    unit.protect({.return_after = "30s"});
    within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
    world.run_for(30s);
  }

  void await_run(const std::string& project, size_t host) {
    within(world, 150s, project + " runs",
           [&] { return unit.checker().runs(unit.wishes().at(project), host); });
    world.run_for(15s);
  }
  [[nodiscard]] const HistoryChecker& checker() const {
    return dynamic_cast<const HistoryChecker&>(
        **std::ranges::find(world.checkers(), "history", &Checker::name));
  }
  /// The newest is 0.
  [[nodiscard]] Json entry(size_t index, size_t of_all) const {
    const Json all = checker().history(1);
    REQUIRE_MESSAGE(all.size() == of_all, all.dump(1));
    return all[index];
  }
  [[nodiscard]] static Json outage(const Json& entry, const std::string& project) {
    for (const Json& one : entry["outages"])
      if (one["name"] == project) return one;
    FAIL("no outage of " << project << " in " << entry.dump());
    return {};
  }

  World world{1, kHostsOfALife};
  FakeCopiers& copiers = add_copiers(world);
  FakeUnit& unit = FakeUnit::add_to(world, copiers, "60s");
};

TEST_CASE_FIXTURE(RecordedHost, "history: each project has its bound, and the way home none") {
  unit.slow_down("mail", 25s);
  world.run_for(20s);
  SUBCASE("a power cut") unit.cut_power(0);
  SUBCASE("a partition") world.net().partition({0}, kHostsOfALife);
  await_run("mail", 1);
  const Json failover = entry(0, 1);
  CHECK(outage(failover, "base")["loss"] == "at_most");
  CHECK(outage(failover, "base")["lost_ms"] < 15'000);
  CHECK(outage(failover, "mail")["lost_ms"] > 20'000);
  world.net().heal_all();
  if (!world.host(0).up()) unit.boot(0);
  await_run("mail", 0);
  CHECK(entry(1, 2)["outages"] == failover["outages"]);
  CHECK(entry(0, 2)["action"] == "way_home");
  CHECK(outage(entry(0, 2), "mail")["loss"] == "none");
  CHECK(checker().judged().contains("losses within their bound"));
  sound(world);
}

TEST_CASE_FIXTURE(RecordedHost, "history: a fenced host proves which projects have lost nothing") {
  copiers.set_usb_missing(0, true);
  await_run("mail", 1);
  CHECK(entry(0, 1)["cause"] == "host_unfit");
  CHECK(outage(entry(0, 1), "base")["loss"] == "none");
  CHECK(outage(entry(0, 1), "mail")["loss"] == "at_most");
  sound(world);
}

TEST_CASE_FIXTURE(RecordedHost, "history: a start on the copy has the age of that copy") {
  unit.slow_down("mail", 100s);
  world.run_for(80s);
  unit.cut_power(0);
  await_run("base", 1);
  world.run_for(10min);
  REQUIRE(unit.start_on_copy("mail"));
  await_run("mail", 1);
  const Json mail = outage(entry(0, 1), "mail");
  CHECK(mail["started_by"] == "on_copy");
  CHECK(mail["lost_ms"] > 80'000);
  CHECK(mail["lost_ms"] < 100'000);
  sound(world);
}

TEST_CASE_FIXTURE(RecordedHost, "history: a restore is an entry with a loss") {
  unit.operations().take_snapshot();
  world.run_for(10s);
  REQUIRE(unit.restore("mail"));
  within(world, 60s, "the restore ends", [&] { return !unit.operations().is_busy(); });
  await_run("mail", 0);
  const Json restore = entry(0, 1);
  CHECK(restore["cause"] == "restore");
  CHECK(restore["outages"].size() == 1);
  CHECK(outage(restore, "mail")["down_ms"] > 0);
  CHECK(outage(restore, "mail")["loss"] == "unknown");
  sound(world);
}

TEST_CASE_FIXTURE(RecordedHost, "history: a move whose last round does not end was undone") {
  unit.move_to(1);
  within(world, 30s, "the projects stop",
         [&] { return unit.host(0).set()->phase == CopySet::Phase::kHandingOver; });
  unit.slow_down("mail", 1h);
  world.run_for(10s);
  await_run("base", 0);
  // The next attempt has begun.
  CHECK(entry(1, 2)["undone"] == true);
  CHECK(entry(1, 2)["action"] == "move");
  CHECK(outage(entry(1, 2), "base")["loss"] == "none");
  sound(world);
}

TEST_CASE_FIXTURE(RecordedHost, "history: after a power cut of all hosts, each outage is listed") {
  for (size_t host = 0; host < kHostsOfALife; ++host) unit.cut_power(host);
  world.run_for(60s);
  for (const size_t host : {1U, 2U}) unit.boot(host);
  SUBCASE("the home boots too") {
    unit.boot(0);
    await_run("base", 0);
    CHECK(entry(0, 1)["cause"] == "all_down");
    CHECK(outage(entry(0, 1), "base")["at_least"] == true);
    CHECK(outage(entry(0, 1), "base")["loss"] == "none");
  }
  SUBCASE("the standby takes over a copy of unknown age") {
    await_run("base", 1);
    const Json failover = entry(entry(0, 2)["cause"] == "host_down" ? 0 : 1, 2);
    CHECK(outage(failover, "base")["loss"] == "unknown");
  }
  sound(world);
}

TEST_CASE_FIXTURE(RecordedHost, "history: a second power cut does not replace the first outage") {
  // The other host's shutdown explains its start, so only the one that serves tells of the cut.
  for (const size_t serving : {0U, 1U}) {
    unit.shut_down(1 - serving);
    within(world, 30s, "it is off", [&] { return !world.host(1 - serving).up(); });
    await_run("base", serving);
    unit.cut_power(serving);
    unit.cut_power(2);
    world.run_for(2s);
    unit.boot(serving);
    world.run_for(1s);
    for (size_t host = 0; host < kHostsOfALife; ++host) unit.boot(host);
    await_run("base", serving);
  }
  const Json all = checker().history(1);
  std::set<std::string> hosts;
  for (const Json& one : all)
    if (one["cause"] == "all_down" && !one["outages"].empty())
      hosts.insert(outage(one, "base")["ran_on"].get<std::string>());
  CHECK_MESSAGE(hosts == (std::set<std::string>{"n1", "n2"}), all.dump(1));
  sound(world);
}

}  // namespace
}  // namespace kith::sim
