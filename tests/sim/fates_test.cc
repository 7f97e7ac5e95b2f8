// A host that is protected in place, with the real keeper.

#include "failover/terms.h"
#include "fake_crypto.h"
#include "fake_unit.h"
#include "life.h"
#include "scenario.h"
#include "state/voters_doc.h"

namespace kith::sim {
namespace {

/// The third host is the witness.
void start_with_witness(World& world) {
  world.host(2).no_docker = true;
  world.start_all();
  within(world, 30s, "the hosts meet", [&] { return world.converged(); });
}

/// Protects the projects that were just added, with no automatic way home.
void protect_and_settle(World& world, FakeUnit& unit) {
  world.run_for(3s);
  unit.protect({.stay = true});
  world.run_for(60s);
}

/// Of its projects, `base` and `mate` are healthy. `slow` lags, `port` is unfit on the standby, and
/// the standby lacks the disk of `films`.
struct TroubledHost {
  TroubledHost() {
    use_fake_crypto();
    start_with_witness(world);
    unit.add({.name = "base"});
    unit.add({.name = "mate", .systemd = true, .shares = "base"});
    unit.add({.name = "slow"});
    unit.add({.name = "port", .has_port = true});
    unit.add({.name = "films", .on_usb = true});
    world.run_for(3s);
    unit.protect({.stay = true});
    within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
    unit.slow_down("slow", 1h);
    unit.host(1).docker.taken_ports = {unit.wishes().at("port").file.port};
    copiers.set_usb_missing(1, true);
    world.run_for(25s);
  }

  [[nodiscard]] std::string running_on(size_t host) {
    std::string out;
    for (const auto& [name, wish] : unit.wishes())
      if (unit.checker().runs(wish, host)) out += name + " ";
    return out;
  }

  /// The others must get back every write that the home has.
  void check_way_out_and_home() {
    within(world, 80s, "the healthy ones move", [&] { return running_on(1) == "base mate "; });
    within(world, 80s, "the home is off", [&] { return !world.host(0).up(); });
    const auto left = copiers.disk(0).volumes;
    world.run_for(3s);
    CHECK(running_on(1) == "base mate ");
    unit.boot(0);
    world.run_for(10s);
    CHECK(running_on(0) == "");
    unit.move_to(0);
    within(world, 30s, "all run at home",
           [&] { return running_on(0) == "base films mate port slow "; });
    for (const char* name : {"slow", "port", "films"})
      for (const auto& [item, writes] : unit.wishes().at(name).file.mounts)
        CHECK(left.at(item).within(copiers.disk(0).volumes.at(item)));
    sound(world);
  }

  World world{1, kHostsOfALife};
  FakeCopiers& copiers = add_copiers(world);
  FakeUnit& unit = FakeUnit::add_to(world, copiers, "20s");
};

TEST_CASE_FIXTURE(TroubledHost, "fates: a power cut moves all projects but those in trouble") {
  unit.cut_power(0);
  check_way_out_and_home();
}

TEST_CASE_FIXTURE(TroubledHost, "fates: a shutdown moves all projects but those in trouble") {
  unit.shut_down(0);
  check_way_out_and_home();
  CHECK_FALSE(unit.checker().judged().contains("losses"));
}

TEST_CASE("fates: a start on a copy that fails does not block the way home") {
  use_fake_crypto();
  World world{1, kHostsOfALife};
  FakeCopiers& copiers = add_copiers(world);
  FakeUnit& unit = FakeUnit::add_to(world, copiers);
  start_with_witness(world);
  unit.add({.name = "base"});
  unit.add({.name = "films", .on_usb = true});
  world.run_for(3s);
  unit.protect({.return_after = "5s"});
  within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
  const auto runs = [&](const char* name, size_t host) {
    return unit.checker().runs(unit.wishes().at(name), host);
  };
  copiers.set_usb_missing(1, true);
  world.run_for(30s);
  unit.cut_power(0);
  within(world, 60s, "the other one moves", [&] { return runs("base", 1); });
  world.run_for(5s);
  REQUIRE(unit.start_on_copy("films"));
  world.run_for(20s);
  REQUIRE_FALSE(runs("films", 1));
  unit.boot(0);
  within(world, 120s, "both run at home", [&] { return runs("base", 0) && runs("films", 0); });
  sound(world);
}

TEST_CASE("fates: two hosts need no majority without their witness, until a new one joins") {
  use_fake_crypto();
  World world{1, kHostsOfALife + 1};
  FakeUnit& unit = FakeUnit::add_to(world, add_copiers(world));
  world.host(2).no_docker = world.host(3).no_docker = true;
  for (const size_t host : {0, 1, 2}) world.start(host);
  within(world, 30s, "the hosts meet", [&] { return world.converged(); });
  unit.add({.name = "base"});
  protect_and_settle(world, unit);
  const auto stops = [&] { return !unit.checker().runs(unit.wishes().at("base"), 0); };
  const std::string task = unit.host(0).set()->policy.unit->task;
  const auto leased = [&] { return unit.host(0).set()->leased(); };

  unit.cut_power(2);
  CHECK_FALSE(world.run_until(std::not_fn(leased), 60s));
  REQUIRE(world.ask(0, RemoveNode{world.host(2).id()}).result);
  CHECK_FALSE(world.run_until(stops, 40s));
  CHECK_FALSE(leased());
  SUBCASE("the standby fails") unit.cut_power(1);
  SUBCASE("it is cut off") world.net().partition({1}, world.size());
  CHECK_FALSE(world.run_until(stops, 60s));
  CHECK_FALSE(unit.host(1).docker.has_permit());
  world.net().heal_all();
  if (!world.host(1).up()) unit.boot(1);

  world.start(3);
  CHECK_FALSE(world.run_until(stops, 150s));
  CHECK(leased());
  CHECK(unit.host(0).set()->policy.unit->task == task);
  world.net().partition({0}, world.size());  // only the new lease stops its containers
  within(world, 60s, "it fails over",
         [&] { return unit.checker().runs(unit.wishes().at("base"), 1); });
  sound(world);
}

TEST_CASE(
    "fates: a witness that is removed before it has replaced the last one stops nothing for good") {
  use_fake_crypto();
  World world{1, kHostsOfALife + 2};
  FakeUnit& unit = FakeUnit::add_to(world, add_copiers(world));
  for (const size_t host : {2, 3, 4}) world.host(host).no_docker = true;
  for (const size_t host : {0, 1, 2}) world.start(host);
  within(world, 30s, "the hosts meet", [&] { return world.converged(); });
  unit.add({.name = "base"});
  protect_and_settle(world, unit);
  const auto replace = [&](size_t witness) {
    unit.cut_power(witness);
    within(world, 30s, "it is removed",
           [&] { return world.ask(0, RemoveNode{world.host(witness).id()}).result.has_value(); });
    world.start(witness + 1);
  };
  const auto runs_on = [&](size_t at) { return unit.checker().runs(unit.wishes().at("base"), at); };
  replace(2);
  within(world, 2min, "there are four voters", [&] {
    return std::ranges::any_of(world.host(0).node().documents().list(kVotersPrefix), [](auto* one) {
      return voters_from(one->key, one->body)->voters.size() == 4;
    });
  });
  replace(3);
  within(world, 30s, "the lease ends", [&] { return !runs_on(0); });
  within(world, 60s, "it runs again", [&] { return runs_on(0); });
  CHECK_FALSE(world.run_until([&] { return !runs_on(0); }, 2min));
  unit.cut_power(0);
  within(world, 60s, "it fails over", [&] { return runs_on(1); });
  sound(world);
}

TEST_CASE("fates: a home that a third host has replaced is the standby again before the way home") {
  use_fake_crypto();
  World world{1, kHostsOfALife};
  FakeUnit& unit = FakeUnit::add_to(world, add_copiers(world));
  world.start_all();
  within(world, 30s, "the hosts meet", [&] { return world.converged(); });
  unit.add({.name = "base"});
  world.run_for(3s);
  unit.protect({.standby = world.host(1).name(), .stay = true});
  within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
  const auto is_only_standby = [&](size_t host) {
    const CopySet& set = world.host(1).node().work().storage().copy_sets.front();
    return set.primary == world.host(1).id() && set.record.standbys.size() == 1 &&
           set.fates.front().follows_to == std::set{world.host(host).id()};
  };
  unit.cut_power(0);
  within(world, 240s, "the third host stands by", [&] { return is_only_standby(2); });
  unit.boot(0);
  within(world, 90s, "the home stands by", [&] { return is_only_standby(0); });
  sound(world);
}

TEST_CASE("fates: a failover to the target of an earlier move does not count as that move") {
  use_fake_crypto();
  World world{1, kHostsOfALife};
  FakeUnit& unit = FakeUnit::add_to(world, add_copiers(world));
  start_with_witness(world);
  unit.add({.name = "base"});
  world.run_for(3s);
  unit.protect({.return_after = "5s"});
  within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
  const auto comes_to = [&](size_t host) {
    within(world, 90s, "it runs there",
           [&] { return unit.checker().runs(unit.wishes().at("base"), host); });
  };
  unit.move_to(1);
  comes_to(1);
  for (const size_t lost : {1, 0}) {
    world.run_for(30s);
    unit.cut_power(lost);
    comes_to(1 - lost);
    unit.boot(lost);
  }
  comes_to(0);
  sound(world);
}

TEST_CASE(
    "fates: a project runs although the lost host has added to its part during the failover") {
  use_fake_crypto();
  World world{1, kHostsOfALife};
  FakeUnit& unit = FakeUnit::add_to(world, add_copiers(world));
  start_with_witness(world);
  unit.add({.name = "base"});
  world.run_for(3s);
  unit.protect({.stay = true});
  within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
  world.run_for(30s);
  world.net().partition({0}, kHostsOfALife);
  SUBCASE("a volume") REQUIRE(unit.toggle_volume("base", "log"));
  SUBCASE("a project") REQUIRE(unit.add({.name = "mate", .shares = "base"}));
  const auto set = [&] { return unit.host(1).set(); };
  const auto has_permit = [&] { return unit.host(1).docker.has_permit(); };
  for (const Instant until = world.now() + 30s; !has_permit() && world.now() < until;)
    world.run_for(10ms);
  REQUIRE(has_permit());
  world.net().rejoin({0}, kHostsOfALife);
  const StorageItem definition = unit.names().definition("base");
  const auto stored = [&] { return world.host(1).node().catalog().services().begin()->second; };
  const auto before = stored();
  within(world, 5s, "the edit of the lost host arrives", [&] { return stored() != before; });
  within(world, 30s, "it runs", [&] {
    return set()->fate_of(definition)->state != PartFate::State::kLeft &&
           unit.checker().runs(unit.wishes().at("base"), 1);
  });
  sound(world);
}

TEST_CASE("fates: a part runs at home again after a power cut just behind the claim of its news") {
  use_fake_crypto();
  World world{2, kHostsOfALife};
  FakeCopiers& copiers = add_copiers(world);
  FakeUnit& unit = FakeUnit::add_to(world, copiers);
  start_with_witness(world);
  unit.add({.name = "base"});
  unit.add({.name = "wiki"});
  protect_and_settle(world, unit);
  REQUIRE(unit.add({.name = "mate", .shares = "base"}));
  const auto claimed = [&] {
    return copiers.disk(0).ledger.contains(unit.names().definition("mate"));
  };
  for (const Instant until = world.now() + 5s; !claimed() && world.now() < until;)
    world.run_for(100us);
  REQUIRE(claimed());
  unit.cut_power(0);
  const auto runs = [&](const char* project, size_t host) {
    return unit.checker().runs(unit.wishes().at(project), host);
  };
  within(world, 60s, "the other project fails over", [&] { return runs("wiki", 1); });
  unit.boot(0);
  world.run_for(60s);
  unit.move_to(0);
  within(world, 60s, "all run at home", [&] { return runs("base", 0) && runs("mate", 0); });
  sound(world);
}

TEST_CASE("fates: a shutdown is not held up by a folder that a parent gains meanwhile") {
  use_fake_crypto();
  World world{1, kHostsOfALife};
  FakeUnit& unit = FakeUnit::add_to(world, add_copiers(world));
  start_with_witness(world);
  unit.furnish();
  unit.add({.name = "base"});
  unit.add({.name = "backup", .writes_parent = false});
  protect_and_settle(world, unit);
  unit.operations().change_home(1);
  world.run_for(60s);
  unit.move_to(0);
  world.run_for(10s);
  // It is older than the next turn, and so stays the former home's own project. Once its systemd
  // unit has taken it down, its folder is a part of the rest.
  REQUIRE(unit.add({.name = "local", .systemd = true, .reads = "base"}));
  unit.cut_power(0);
  unit.boot(0);
  world.run_for(25s);
  REQUIRE(unit.checker().runs(unit.wishes().at("backup"), 0));
  REQUIRE_FALSE(unit.host(0).set()->policy.unit->projects.contains("local"));
  unit.shut_down(0);
  within(world, 10s, "the reader of the parent is handed over",
         [&] { return unit.checker().runs(unit.wishes().at("backup"), 1); });
  sound(world);
}

TEST_CASE("fates: a move that waits for one project's last round keeps the other copies current") {
  use_fake_crypto();
  World world{1, kHostsOfALife};
  FakeUnit& unit = FakeUnit::add_to(world, add_copiers(world), "20s");
  start_with_witness(world);
  unit.add({.name = "base"});
  unit.add({.name = "wiki"});
  protect_and_settle(world, unit);
  unit.slow_down("base", 100s);
  unit.move_to(1);
  world.run_for(40s);
  REQUIRE(unit.host(0).set()->phase == CopySet::Phase::kHandingOver);
  unit.cut_power(0);
  within(world, 60s, "the other project fails over",
         [&] { return unit.checker().runs(unit.wishes().at("wiki"), 1); });
  sound(world);
}

TEST_CASE(
    "fates: the entries of a parent give way to its rest, and a failover can come at any time") {
  use_fake_crypto();
  for (const bool writes : {false, true})
    for (const Duration cut_after :
         {Duration(300ms), Duration(1500ms), Duration(4s), Duration(30s)}) {
      CAPTURE(writes);
      CAPTURE(cut_after.count());
      World world{1, kHostsOfALife};
      FakeCopiers& copiers = add_copiers(world);
      FakeUnit& unit = FakeUnit::add_to(world, copiers);
      SimHost& witness = world.host(2);
      std::erase(witness.capabilities.features, kParentRestsFeature);
      start_with_witness(world);
      const StorageItem entry{StorageItem::Kind::kPath, kApps.name + "/notes"};
      copiers.create(0, entry);
      unit.add({.name = "base"});
      unit.add({.name = "tool", .writes_parent = writes});
      protect_and_settle(world, unit);
      const auto listed = [&](size_t at, const StorageItem& item) {
        return unit.host(at).set()->policy.unit->projects.at("tool").items.contains(item);
      };
      REQUIRE(listed(0, entry));

      copiers.slow_until[kAppsFiles] = world.now() + 3s;
      witness.kill_agent();
      witness.capabilities = own_capabilities();
      world.start(2);
      const Instant upgraded = world.now();
      for (Instant until = kNever; world.now() < until; world.run_for(50ms)) {
        REQUIRE(world.now() < upgraded + 2min);
        if (listed(0, kAppsFiles)) until = std::min(until, world.now() + cut_after);
        for (const PartFate& part : unit.host(1).set()->fates)
          REQUIRE_FALSE(part.follows_to.empty());
      }
      if (cut_after == 30s) CHECK_FALSE(listed(0, entry));
      unit.cut_power(0);
      within(world, 60s, "it fails over",
             [&] { return unit.checker().runs(unit.wishes().at("tool"), 1); });
      unit.boot(0);
      within(world, 90s, "the rest alone is listed", [&] {
        return listed(1, kAppsFiles) && !listed(1, entry) && unit.host(1).set()->elsewhere.empty();
      });
      sound(world);
    }
}

TEST_CASE("fates: a removed project leaves the list, although a failover has undone that edit") {
  use_fake_crypto();
  World world{1, kHostsOfALife};
  FakeUnit& unit = FakeUnit::add_to(world, add_copiers(world), "20s");
  start_with_witness(world);
  unit.add({.name = "base"});
  unit.add({.name = "wiki"});
  world.run_for(3s);
  unit.protect({.stay = true});
  within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
  unit.shut_down(0);
  world.run_for(90s);
  REQUIRE(unit.set_state("wiki", Wish::State::kRemoved));
  unit.boot(0);
  within(world, 3s, "the home has had a round", [&] {
    return std::ranges::any_of(unit.host(1).set()->fates, [](const PartFate& part) {
      return part.projects.contains("base") && part.state == PartFate::State::kProtected;
    });
  });
  world.net().partition({1}, kHostsOfALife);
  within(world, 60s, "the home takes over", [&] { return unit.host(0).docker.has_permit(); });
  world.run_for(5s);
  world.net().rejoin({1}, kHostsOfALife);
  world.run_for(20s);
  const auto is_listed = [&] { return unit.host(0).set()->policy.unit->projects.contains("wiki"); };
  REQUIRE(is_listed());
  unit.move_to(1);
  within(world, 60s, "it leaves the list", std::not_fn(is_listed));
  sound(world);
}

/// With one project.
struct ProtectedPair {
  explicit ProtectedPair(const std::string& max_lag = "20s")
      : unit(FakeUnit::add_to(world, add_copiers(world), max_lag)) {
    use_fake_crypto();
    start_with_witness(world);
    unit.add({.name = "base"});
    world.run_for(3s);
    unit.protect({.stay = true});
    within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
    world.run_for(30s);
  }

  World world{1, kHostsOfALife};
  FakeUnit& unit;
};
struct PatientPair : ProtectedPair {
  PatientPair() : ProtectedPair("10m") {}
};

TEST_CASE_FIXTURE(ProtectedPair,
                  "fates: a new project runs although a failover has taken the rest from it") {
  REQUIRE(unit.add({.name = "viewer", .writes_parent = false}));
  within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
  world.run_for(30s);
  world.net().partition({0}, kHostsOfALife);
  REQUIRE(unit.add({.name = "manager", .writes_parent = true}));
  const StorageItem definition = unit.names().definition("manager");
  const auto fate_on = [&](size_t host) { return unit.host(host).set()->fate_of(definition); };
  for (const Instant until = world.now() + 3s; !fate_on(0) && world.now() < until;)
    world.run_for(1ms);
  REQUIRE(fate_on(0) != nullptr);
  world.run_for(10ms);  // the edit is stored, and the copier has claimed nothing
  unit.checker().power_fails(0);
  world.host(0).kill_agent();
  for (const Instant until = world.now() + 60s;
       !unit.host(1).docker.has_permit() && world.now() < until;)
    world.run_for(10ms);
  world.net().rejoin({0}, kHostsOfALife);
  world.start(0);
  within(world, 10s, "the edit of the lost host arrives",
         [&] { return fate_on(1) != nullptr && fate_on(1)->state == PartFate::State::kLeft; });
  world.run_for(20s);
  unit.move_to(0);
  within(world, 60s, "it runs",
         [&] { return unit.checker().runs(unit.wishes().at("manager"), 0); });
  sound(world);
}

TEST_CASE_FIXTURE(ProtectedPair,
                  "fates: a reader that waits does not stop one that shares its data") {
  REQUIRE(unit.add({.name = "viewer", .reads = "base"}));
  REQUIRE(unit.add({.name = "mate", .shares = "viewer"}));
  within(world, 60s, "they are protected", [&] { return unit.checker().unfinished().empty(); });
  unit.slow_down("base", 1h);
  world.run_for(25s);
  unit.cut_power(0);
  within(world, 30s, "it runs", [&] { return unit.checker().runs(unit.wishes().at("mate"), 1); });
  CHECK_FALSE(unit.checker().runs(unit.wishes().at("viewer"), 1));
  sound(world);
}

TEST_CASE_FIXTURE(ProtectedPair, "fates: a reader that is left does not hold up a restore") {
  const auto runs = [&] { return unit.checker().runs(unit.wishes().at("base"), 1); };
  REQUIRE(unit.add({.name = "viewer", .reads = "base"}));
  within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
  unit.operations().take_snapshot();
  unit.slow_down("viewer", 1h);
  world.run_for(25s);
  unit.cut_power(0);
  within(world, 30s, "the writer fails over", runs);
  unit.boot(0);
  world.run_for(10s);
  REQUIRE(unit.restore("base"));
  within(world, 20s, "the restore ends", [&] { return !unit.operations().is_busy(); });
  CHECK(unit.checker().judged().contains("restores"));
  CHECK(runs());
  sound(world);
}

TEST_CASE_FIXTURE(ProtectedPair,
                  "fates: a reader that is newer than its plan holds up no restore") {
  unit.operations().take_snapshot();
  REQUIRE(unit.restore("base"));
  REQUIRE(unit.add({.name = "viewer", .reads = "base"}));
  world.run_for(1s);
  within(world, 20s, "the restore ends", [&] { return !unit.operations().is_busy(); });
  CHECK(unit.checker().judged().contains("restores"));
  within(world, 20s, "both run", [&] {
    return unit.checker().runs(unit.wishes().at("base"), 0) &&
           unit.checker().runs(unit.wishes().at("viewer"), 0);
  });
  sound(world);
}

/// `base` and `wiki` have moved to the standby, where a snapshot was taken.
struct OnTheStandby {
  OnTheStandby() {
    use_fake_crypto();
    world.host(2).no_docker = true;
    world.start_all();
    within(world, 30s, "the hosts meet", [&] { return world.converged(); });
    unit.add({.name = "base"});
    unit.add({.name = "wiki"});
    world.run_for(3s);
    unit.protect({.stay = true});
    within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
    move_to(1);
    unit.operations().take_snapshot();
    REQUIRE(unit.operations().in_snapshot().contains("wiki"));
  }

  void move_to(size_t host) {
    unit.move_to(host);
    arrives_on(host);
  }
  void arrives_on(size_t host) {
    within(world, 90s, "it runs there",
           [&] { return unit.checker().runs(unit.wishes().at("base"), host); });
    world.run_for(20s);
  }

  /// The standby's last project stays there as its own, with a stopped container.
  void return_without(const std::string& project) {
    unit.cut_power(1);
    arrives_on(0);
    unit.boot(1);
    world.run_for(30s);
    move_to(1);
    unit.host(1).docker.compose_stop(project);
    REQUIRE_FALSE(unit.host(1).docker.ids_of(project).empty());
    REQUIRE_FALSE(unit.host(1).set()->policy.unit->projects.contains(project));
  }

  void check_refused(const std::string& why) {
    CHECK_FALSE(unit.operations().restore(1, "wiki"));
    CHECK(world.story(3).c_str() == doctest::Contains(why.c_str()));
    world.run_for(20s);
    CHECK_FALSE(unit.checker().judged().contains("restores"));
    sound(world);
  }

  World world{1, kHostsOfALife};
  FakeUnit& unit = FakeUnit::add_to(world, add_copiers(world));
};

TEST_CASE_FIXTURE(OnTheStandby,
                  "fates: a restore spares a folder that an unlisted project shares") {
  REQUIRE(unit.add({.name = "news", .shares = "wiki"}));
  return_without("news");
  check_refused("/srv/apps/wiki of news, which the snapshot lacks");
}

TEST_CASE_FIXTURE(OnTheStandby,
                  "fates: a restore spares a folder that an unlisted project has taken over") {
  REQUIRE(unit.rename("wiki", false));
  const auto successor = std::ranges::find_if(unit.wishes(), [](const auto& one) {
    return one.first != "wiki" && one.second.app == "wiki";
  });
  return_without(successor->first);
  check_refused("/srv/apps/wiki");
}

TEST_CASE_FIXTURE(OnTheStandby, "fates: a restore names a successor that is down on its folder") {
  REQUIRE(unit.rename("wiki", false));
  const std::string successor = std::ranges::find_if(unit.wishes(), [](const auto& one) {
                                  return one.first != "wiki" && one.second.app == "wiki";
                                })->first;
  within(world, 60s, "it is protected", [&] { return unit.wishes().at(successor).settled; });
  REQUIRE(unit.set_state(successor, Wish::State::kDown));
  world.run_for(20s);
  check_refused(successor + " is down, and its data in /srv/apps/wiki is replaced too");
}

TEST_CASE_FIXTURE(OnTheStandby,
                  "fates: a restore waits for the Docker of an agent that has just started") {
  world.host(1).kill_agent();
  world.run_for(500ms);
  world.start(1);
  size_t waits = 0;
  for (; waits < 5'000 && !unit.operations().restore(1, "wiki"); ++waits) world.run_for(1ms);
  CHECK(waits > 0);
  within(world, 30s, "it is restored",
         [&] { return unit.checker().judged().contains("restores"); });
  sound(world);
}

TEST_CASE_FIXTURE(ProtectedPair, "fates: a prune just after a boot spares a project that waits") {
  REQUIRE(unit.add({.name = "shop", .anonymous = true}));
  within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
  const auto mounts = unit.wishes().at("shop").file.mounts;
  for (size_t host = 0; host < kHostsOfALife; ++host) unit.cut_power(host);
  unit.boot(0);
  world.run_for(5s);
  unit.prune(0, false);
  CHECK(unit.wishes().at("shop").file.mounts == mounts);
  for (size_t host = 1; host < kHostsOfALife; ++host) unit.boot(host);
  within(world, 90s, "it runs", [&] { return unit.checker().runs(unit.wishes().at("shop"), 0); });
  sound(world);
}

TEST_CASE_FIXTURE(ProtectedPair, "fates: a stopped project that waits outlasts a prune") {
  REQUIRE(unit.add({.name = "shop", .anonymous = true}));
  const auto is_protected = [&] { return unit.checker().unfinished().empty(); };
  within(world, 60s, "it is protected", is_protected);
  const auto items = [&] { return unit.host(0).set()->policy.unit->projects.at("shop").items; };
  const auto before = items();
  REQUIRE(unit.set_state("shop", Wish::State::kStopped));
  within(world, 60s, "the stop is copied", is_protected);
  for (size_t host = 0; host < kHostsOfALife; ++host) unit.cut_power(host);
  unit.boot(0);
  world.run_for(5s);
  SUBCASE("of containers") unit.prune(0, false);
  SUBCASE("of images too") unit.prune(0, true);
  REQUIRE(unit.host(0).docker.ids_of("shop").empty());
  for (size_t host = 1; host < kHostsOfALife; ++host) unit.boot(host);
  within(world, 90s, "the home serves", [&] { return unit.host(0).is_open("shop"); });
  world.run_for(15s);
  CHECK(unit.host(0).docker.ids_of("shop").size() == 1);
  CHECK(items() == before);
  sound(world);
}

TEST_CASE_FIXTURE(ProtectedPair,
                  "fates: a shutdown does not remove a project that has just joined") {
  REQUIRE(unit.add({.name = "news"}));
  const auto is_listed = [&] { return unit.host(0).set()->policy.unit->projects.contains("news"); };
  for (const Instant until = world.now() + 5s; !is_listed() && world.now() < until;)
    world.run_for(100us);
  REQUIRE(is_listed());
  // Its systemd unit ends before the keeper has stored a definition, and long before the agent.
  unit.host(0).docker.shutting_down = true;
  unit.host(0).docker.compose_down("news");
  world.run_for(5s);
  CHECK(unit.host(0).set()->policy.unit->projects.at("news").runs);
  unit.host(0).docker.shutting_down = false;
  unit.shut_down(0);
  within(world, 80s, "the home is off", [&] { return !world.host(0).up(); });
  world.run_for(10s);
  unit.boot(0);
  CHECK_FALSE(unit.host(0).docker.compose_up(unit.wishes().at("news").file));
  world.run_for(30s);
  unit.move_to(0);
  within(world, 30s, "it runs", [&] { return unit.checker().runs(unit.wishes().at("news"), 0); });
  sound(world);
}

TEST_CASE("fates: a shutdown that has waited for a slow project waits for a reconnection too") {
  use_fake_crypto();
  World world{1, kHostsOfALife};
  FakeCopiers& copiers = add_copiers(world);
  FakeUnit& unit = FakeUnit::add_to(world, copiers, "10m");
  start_with_witness(world);
  unit.add({.name = "base"});
  unit.add({.name = "films", .on_usb = true});
  protect_and_settle(world, unit);
  unit.slow_down("base", 1h);
  unit.shut_down(0);
  within(world, 10s, "they stop", [&] { return world.host(0).engine().unit_task() == nullptr; });
  world.run_for(43s);
  REQUIRE(unit.host(0).set()->phase == CopySet::Phase::kHandingOver);
  copiers.set_usb_missing(1, true);
  world.run_for(3s);
  copiers.set_usb_missing(1, false);
  within(world, 20s, "it follows",
         [&] { return unit.checker().runs(unit.wishes().at("films"), 1); });
  sound(world);
}

TEST_CASE_FIXTURE(ProtectedPair, "fates: a home that was cut off does not trust a free lease") {
  unit.cut_power(1);
  world.net().partition({0}, kHostsOfALife);
  world.run_for(5s);
  // The witness can no longer say that nobody else has had the lease.
  world.host(2).kill_agent();
  world.start(2);
  world.run_for(40s);
  world.net().rejoin({0}, kHostsOfALife);
  within(world, 20s, "its task ends", [&] { return !unit.host(0).docker.has_permit(); });
  world.run_for(5s);
  CHECK_FALSE(unit.host(0).docker.has_permit());
  within(world, 10s, "it runs", [&] { return unit.checker().runs(unit.wishes().at("base"), 0); });
  sound(world);
}

TEST_CASE_FIXTURE(PatientPair, "fates: a term that nobody has heard of loses to the successor") {
  unit.shut_down(0);
  // The home gets no round of the new history.
  while (unit.host(1).set()->primary != world.host(1).id()) world.run_for(1ms);
  unit.cut_power(0);
  const auto& on_standby = world.host(1).node().work();
  within(world, 60s, "the home is off", [&] { return on_standby.hidden(world.host(0).id()); });
  world.run_for(19900ms);
  world.net().partition({1}, kHostsOfALife);
  unit.boot(0);
  within(world, 240s, "the home takes over", [&] { return unit.host(0).docker.gate_open(); });
  REQUIRE(term_in(unit.host(1).set()->record.copy.rank.decisions) == 1);
  world.run_for(5s);
  world.net().rejoin({1}, kHostsOfALife);
  world.run_for(10s);
  CHECK(unit.host(0).docker.gate_open());
  sound(world);
}

TEST_CASE_FIXTURE(ProtectedPair, "fates: an answer from before a copy has gone decides nothing") {
  const ClusterView view = world.host(0).node().view(world.host(0).now());
  const HostUnit listed = *unit.host(0).set()->policy.unit;
  UnitFollower follower;
  auto inquiry = follower.begin(listed, {}, listed.task, {}, view).value();
  REQUIRE(inquiry.copies.contains(listed.definition("base")));
  SurveyOutcome outcome;
  outcome.answers[view.self] = {};
  CHECK(follower.decide(inquiry, outcome, view));
  inquiry.copies.insert({StorageItem::Kind::kPath, "/srv/removed"});
  CHECK(follower.decide(inquiry, outcome, view).error().code == ErrorCode::kConflict);
}

TEST_CASE_FIXTURE(ProtectedPair, "fates: a restart of the agent does not prolong the lag limit") {
  unit.cut_power(1);
  world.run_for(15s);
  world.host(0).kill_agent();
  world.start(0);
  world.run_for(10s);
  CHECK(unit.host(0).set()->record.standbys.at(world.host(1).id()) == StandbyState::kStale);
  sound(world);
}

TEST_CASE("fates: a move whose last round stalls starts the projects again, and ends later") {
  use_fake_crypto();
  World world{1, kHostsOfALife};
  FakeUnit& unit = FakeUnit::add_to(world, add_copiers(world));
  start_with_witness(world);
  unit.add({.name = "base"});
  unit.add({.name = "slow"});
  world.run_for(3s);
  unit.protect({.stay = true});
  within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
  const auto runs_on = [&](size_t host) {
    return unit.checker().runs(unit.wishes().at("base"), host);
  };
  unit.move_to(1);
  world.run_for(500ms);
  unit.slow_down("slow", 100s);
  within(world, 10s, "it stops", [&] { return !runs_on(0); });
  within(world, 55s, "it runs at home again", [&] { return runs_on(0); });
  within(world, 180s, "it moves", [&] { return runs_on(1); });
  sound(world);
}

TEST_CASE("fates: a primary begins a term only after its standby has been down for a lease") {
  use_fake_crypto();
  World world{1, kHostsOfALife};
  FakeUnit& unit = FakeUnit::add_to(world, add_copiers(world));
  start_with_witness(world);
  unit.add({.name = "base"});
  world.run_for(3s);
  unit.protect({.stay = true});
  within(world, 60s, "it is protected", [&] { return unit.checker().unfinished().empty(); });
  world.run_for(30s);
  const auto term = [&] { return term_in(unit.host(0).set()->record.copy.rank.decisions); };
  const uint64_t before = term();
  unit.cut_power(1);
  world.run_for(15s);
  CHECK(term() == before);
  within(world, 15s, "it begins a term", [&] { return term() > before; });
  sound(world);
}

Checker::Counts judged_in(RunShape shape, uint64_t seeds) {
  use_fake_crypto();
  Checker::Counts judged;
  for (shape.seed = 1; shape.seed <= seeds; ++shape.seed) {
    INFO(command_line(shape));
    World world(shape.seed, shape.hosts);
    (void)(shape.is_life() ? play_life(world, shape) : play(world, shape));
    sound(world);
    for (const auto& [about, times] : world.checkers().back()->judged()) judged[about] += times;
  }
  return judged;
}

TEST_CASE("fates: a new project is kept as it ran, if its data goes before its first record") {
  use_fake_crypto();
  RunShape shape;
  shape.hosts = kHostsOfALife;
  shape.kinds = {FaultKind::kLife};
  shape.steps = 60;
  // In the first it reads a folder that is left, and in the second it loses its disk.
  for (const uint64_t seed : {95079U, 95274U}) {
    shape.seed = seed;
    INFO(command_line(shape));
    World world(shape.seed, shape.hosts);
    (void)play_life(world, shape);
    sound(world);
  }
}

TEST_CASE("fates: a unit of 0.4.0 gets its anchor, also if its primary is lost before that") {
  use_fake_crypto();
  World world{1, kHostsOfALife};
  FakeCopiers& copiers = add_copiers(world);
  FakeUnit& unit = FakeUnit::add_to(world, copiers);
  world.host(2).no_docker = true;
  unit.set_anchorless(true);
  world.start_all();
  within(world, 30s, "the hosts meet", [&] { return world.converged(); });
  unit.add({.name = "base"});
  const auto comes_to = [&](size_t host) {
    within(world, 90s, "it runs there",
           [&] { return unit.checker().runs(unit.wishes().at("base"), host); });
    world.run_for(20s);
  };
  world.run_for(3s);
  unit.protect({.stay = true});
  comes_to(0);
  REQUIRE(unit.toggle_volume("base", "log"));
  comes_to(0);
  const StorageItem log{StorageItem::Kind::kVolume, "base_log"};
  REQUIRE(copiers.disk(0).in_place(log) != nullptr);
  REQUIRE_FALSE(unit.host(0).set()->has_fates());
  unit.cut_power(0);
  unit.set_anchorless(false);
  comes_to(1);
  REQUIRE(unit.toggle_volume("base", "log"));
  unit.boot(0);
  comes_to(1);
  unit.move_to(0);
  comes_to(0);
  CHECK(unit.host(0).set()->has_fates());
  CHECK(copiers.disk(0).in_place(log) == nullptr);
  sound(world);
}

TEST_CASE("fates: under faults, a protected host never has an older definition on newer data") {
  using enum FaultKind;
  RunShape shape;
  shape.hosts = 3;
  shape.kinds = {kOwner, kKill, kCrash, kPartition};
  Checker::Counts judged = judged_in(shape, 3);
  CHECK(judged["switches without a loss"] + judged["accepted losses"] >= 4);
  CHECK(judged["definitions"] >= 100);
}

TEST_CASE("fates: short lives end at home, with all that their owners have asked for") {
  RunShape shape;
  shape.hosts = kHostsOfALife;
  shape.kinds = {FaultKind::kLife};
  shape.steps = 25;
  Checker::Counts judged = judged_in(shape, 4);
  for (const char* about : {"switches without a loss", "listings", "removals", "versions"}) {
    INFO(std::string(about));
    CHECK(judged[about] >= 1);
  }
}

}  // namespace
}  // namespace kith::sim
