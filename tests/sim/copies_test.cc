// Standby copies and moves with data: docs/design/volumes.md.

#include "chaos.h"
#include "copied.h"

namespace kith::sim {

TEST_CASE(
    "sim: a move carries every write, leaves the source's copy, and reuses that on the way back") {
  Copied at(900, 3, "moved", 1);
  for (const auto& [from, to] : {std::pair(at.first, at.second), std::pair(at.second, at.first)}) {
    REQUIRE(at.move(to).result);
    at.comes_to(to);
    at.world.run_for(10s);
    CHECK(at.data(from).within(at.data(to)));
    CHECK(at.data(from).writes.size() > 20);
  }
  CHECK_FALSE(at.lists_a_conflict(0));
}

TEST_CASE("sim: a move whose target fails leaves the service running, and resumes") {
  Copied at(901, 3, "moved", 1);
  at.copiers.copy_steps = 10'000;
  REQUIRE(at.move(at.second).result);
  at.world.run_for(2s);
  at.world.host(at.second).crash();
  at.world.run_for(30s);
  CHECK(at.where() == std::vector{at.first});
  at.copiers.copy_steps = 10;
  at.reboot(at.second);
  at.comes_to(at.second);
  CHECK(at.data(at.first).within(at.data(at.second)));
}

TEST_CASE("sim: a move does not leave the volume of a scaled-down partner behind") {
  Copied at(913, 3, "kept");
  REQUIRE(at.world.ask(0, CreateService{people::copied_spec("mate", 1)}).result);
  at.world.run_for(10s);
  const Node& node = at.world.host(0).node();
  REQUIRE(at.world
              .ask(0, UpdateService{node.catalog().services().at("kept")->id,
                                    index_of(node.documents(), service_key("kept")),
                                    people::copied_spec("kept", 2, 0)})
              .result);
  at.world.run_for(10s);
  const Answer refused = at.world.ask(0, MoveSlot{{"mate", 1, {}}, at.world.host(at.second).id()});
  REQUIRE(refused.error);
  CHECK(refused.error->message.find("volume kept-log would stay behind") != std::string::npos);
}

TEST_CASE("sim: a service whose former partner took a volume away names the host that has it") {
  Copied at(915, 3, "kept");
  REQUIRE(at.world.remove(0, "kept").result);
  at.world.run_for(3s);
  REQUIRE(at.world.ask(0, CreateService{people::copied_spec("mate", 3)}).result);
  at.world.run_for(10s);
  at.world.host(at.first).crash();
  at.world.run_for(10s);
  REQUIRE(at.world.ask(0, MoveSlot{{"mate", 1, {}}, at.world.host(at.second).id(), true}).result);
  at.world.run_for(5s);
  at.reboot(at.first);
  at.world.run_for(20s);
  at.world.host(at.second).crash();
  at.world.run_for(2s);
  REQUIRE(at.world.ask(0, CreateService{people::copied_spec("kept", 2)}).result);
  at.world.run_for(3s);
  REQUIRE(at.world.remove(0, "mate").result);
  at.world.run_for(5s);
  at.reboot(at.second);
  at.world.run_for(60s);
  CHECK(at.where().empty());
  CHECK_FALSE(status_says(at.world, 0, "is gone"));
  CHECK(status_says(at.world, 0, "volume kept: it is on " + at.world.host(at.second).name()));
}

TEST_CASE("sim: without a standby, a move away from a host that is down needs --no-copy") {
  Copied at(902, 3, "moved", 1);
  at.world.host(at.first).crash();
  at.world.run_for(10s);
  const Answer refused = at.move(at.second);
  REQUIRE(refused.error);
  CHECK(refused.error->message.find("--no-copy") != std::string::npos);
  REQUIRE(at.move(at.second, true).result);
  at.comes_to(at.second);
}

TEST_CASE(
    "sim: by default a standby waits for the user, and the old primary's later writes are kept") {
  Copied at(903, 2, "kept");
  at.world.net().isolate(at.first, 2);
  at.world.run_for(60s);
  CHECK(at.where() == std::vector{at.first});
  CHECK(status_says(at.world, at.second, "kith move kept.1 " + at.world.host(at.second).name()));
  REQUIRE(at.move(at.second).result);
  at.world.run_for(20s);
  CHECK(at.where().size() == 2);
  at.world.net().heal_all();
  at.comes_to(at.second, 60s);
  within(at.world, 30s, "the old primary is a standby",
         [&] { return at.standbys() == std::vector{at.first}; });
  CHECK(at.lists_a_conflict(at.first));
  CHECK(at.lists_a_conflict(at.second));
}

TEST_CASE("sim: a primary that boots alone waits to hear from its standby, or for the user") {
  Copied at(904, 2, "kept");
  for (const size_t host : {at.first, at.second}) at.world.host(host).crash();
  at.reboot(at.first);
  at.world.run_for(60s);
  CHECK(at.where().empty());
  CHECK(status_says(at.world, at.first, "waits to hear from"));
  SUBCASE("the standby returns") {
    at.reboot(at.second);
  }
  SUBCASE("the user decides") {
    REQUIRE(at.move(at.first).result);
  }
  at.comes_to(at.first);
}

TEST_CASE("sim: majority fails over to the standby within 30 s, and a lost standby is replaced") {
  Copied at(905, 4, "quorum");
  const Folder before = at.copiers.disk(at.second).standbys.at(at.item);
  at.world.host(at.first).crash();
  at.comes_to(at.second, 30s);
  CHECK(before.within(at.data(at.second)));
  within(at.world, 30s, "there is a new standby", [&] { return at.standbys().size() == 1; });
  at.world.host(at.standbys().front()).crash();
  within(at.world, 30s, "it is replaced", [&] { return at.standbys().size() == 1; });
}

TEST_CASE("sim: eager fails over after its delay, and yields to a primary that was only cut off") {
  Copied at(906, 2, "hasty");
  SUBCASE("a crash") {
    at.world.host(at.first).crash();
    CHECK(at.comes_to(at.second) >= 8s);
    at.world.run_for(10s);  // without writes of its own it would yield
    at.reboot(at.first);
    at.world.run_for(30s);
    CHECK(at.where() == std::vector{at.second});
  }
  SUBCASE("a partition") {
    at.world.net().isolate(at.first, 2);
    at.world.run_for(40s);
    CHECK(at.where().size() == 2);
    at.world.net().heal_all();
    at.world.run_for(60s);
    CHECK(at.where() == std::vector{at.first});
    CHECK(at.lists_a_conflict(0));
  }
}

TEST_CASE("sim: a standby that has fallen too far behind is promoted only by the user") {
  Copied at(907, 2, "hasty");
  at.world.host(at.second).crash();
  at.world.run_for(11min);
  at.world.host(at.first).crash();
  at.reboot(at.second);
  at.world.run_for(60s);
  CHECK(at.where().empty());
  REQUIRE(at.move(at.second).result);
  at.comes_to(at.second);
}

TEST_CASE("sim: a drain and a leave hand every write to the standby") {
  for (const char* service : {"kept", "quorum", "hasty"}) {
    Copied at(908, 3, service);
    people::set_availability(at.world, at.second, at.first, Availability::kDrain);
    at.comes_to(at.second);
    people::set_availability(at.world, at.second, at.first, Availability::kActive);
    at.world.run_for(20s);
    REQUIRE(at.standbys().size() == 1);
    const size_t next = at.standbys().front();
    at.world.host(at.second).leave(Leave::kStop);
    at.comes_to(next);
    within(at.world, 10s, "it has left", [&] { return !at.world.host(at.second).agent_up(); });
    CHECK(at.data(at.second).within(at.data(next)));
    CHECK_FALSE(at.lists_a_conflict(next));
  }
}

TEST_CASE("sim: a service keeps its data and its standby through a removal and a reinstall") {
  Copied at(909, 3, "kept");
  const Folder before = at.data(at.first);
  REQUIRE(at.world.remove(0, "kept").result);
  at.world.run_for(10s);
  REQUIRE(at.world.ask(0, CreateService{people::copied_spec("kept", 2)}).result);
  at.comes_to(at.first);
  at.world.run_for(10s);
  at.world.host(at.first).crash();
  at.world.host(at.first).lose_disk();
  at.reboot(at.first);
  at.comes_to(at.first, 40s);
  at.world.run_for(20s);
  CHECK(before.within(at.data(at.first)));
  CHECK(at.standbys() == std::vector{at.second});
  CHECK_FALSE(status_says(at.world, at.second, "data of"));
  CHECK_FALSE(at.lists_a_conflict(0));
}

TEST_CASE("sim: a handover ends although its source is reinstalled before it can publish it") {
  Copied at(914, 3, "kept");
  at.copiers.events.handed_over = [&, check = at.copiers.events.handed_over](
                                      const StorageItem& item, const Folder& folder) {
    check(item, folder);
    at.world.net().isolate(at.first, 3);
  };
  SUBCASE("a move") {
    REQUIRE(at.move(at.second).result);
  }
  SUBCASE("a drain") {
    people::set_availability(at.world, at.second, at.first, Availability::kDrain);
  }
  within(at.world, 20s, "the source has closed its copy",
         [&] { return at.copiers.disk(at.first).ledger.at(at.item).role == CopyRole::kClosed; });
  const Folder last = at.data(at.first);
  at.world.host(at.first).crash();
  at.world.host(at.first).lose_disk();
  at.world.run_for(10s);
  REQUIRE(at.where().empty());
  at.world.net().heal_all();
  at.reboot(at.first);
  at.comes_to(at.second, 40s);
  at.world.run_for(20s);
  CHECK(last.within(at.data(at.second)));
  CHECK(at.standbys() == std::vector{at.first});
  CHECK_FALSE(status_says(at.world, at.second, "data of"));
  CHECK_FALSE(at.lists_a_conflict(at.second));
}

TEST_CASE("sim: a primary whose volume is gone does not start empty, and its standby stays") {
  Copied at(910, 3, "kept");
  at.world.host(at.first).crash();
  at.world.host(at.first).engine().storage().wipe();
  const Folder before = at.copiers.disk(at.second).standbys.at(at.item);
  at.reboot(at.first);
  at.world.run_for(60s);
  CHECK(at.where().empty());
  CHECK(status_says(at.world, at.second, "removed or replaced"));
  REQUIRE(at.move(at.second, true).result);
  at.comes_to(at.second);
  CHECK(before.within(at.data(at.second)));
}

TEST_CASE("sim: a restored service with standbys waits for its data, and is protected again") {
  for (const char* service : {"kept", "quorum", "hasty"}) {
    CAPTURE(service);
    Copied old(911, 3, service);
    const RestoreDocuments backup{
        std::make_shared<const Backup>(old.world.host(0).node().backup().contents())};
    World world(912, 3);
    FakeCopiers& copiers = add_copiers(world);
    world.start_all();
    world.run_for(30s);
    REQUIRE(world.ask(0, backup).result);
    world.run_for(40s);
    CHECK(world.running_count(service) == 0);
    CHECK(status_says(world, 0, "not part of the restored backup"));
    for (const std::string& volume : {old.name, old.name + "-log"})
      world.host(2).engine().storage().put({StorageItem::Kind::kVolume, volume});
    within(world, 60s, "it runs on its data, and has a standby", [&] {
      return world.running()[{service, 1, {}}] == std::vector<size_t>{2} &&
             copiers.disk(0).standbys.size() + copiers.disk(1).standbys.size() == 2;
    });
    sound(world);
  }
}

TEST_CASE("sim: a new eager service starts on one host, whatever else is created with it") {
  for (uint64_t seed = 940; seed < 970; ++seed) {
    CAPTURE(seed);
    World world(seed, 3);
    const FakeCopiers& copiers = add_copiers(world);
    world.start_all();
    world.run_for(10s);
    const std::array names = {"kept", "moved", "hasty"};
    for (size_t host = 0; host < 3; ++host)
      (void)world.edit(host, CreateService{people::copied_spec(names.at(host), 2)});
    world.run_for(5s);
    CHECK(world.running_count("hasty") == 1);
    CHECK(std::ranges::count_if(world.live(), [&](size_t host) {
            return copiers.disk(host).volumes.contains({StorageItem::Kind::kVolume, "hasty"}) ||
                   !copiers.disk(host).kept.empty();
          }) == 1);
    sound(world);
  }
}

TEST_CASE("sim: every phase of a copy set is reached") {
  std::set<std::string_view> reached;
  const auto play_on = [&](size_t hosts, const char* service, const auto& events) {
    Copied at(914, hosts, service);
    events(at);
    at.world.run_for(60s);
    for (const auto& [about, times] : at.world.checkers().back()->judged()) reached.insert(about);
  };
  play_on(3, "quorum", [](Copied& at) { at.world.host(at.first).engine().stop_engine(); });
  play_on(2, "hasty", [](Copied& at) {
    at.world.net().isolate(at.first, 2);
    at.world.run_for(40s);
    at.world.net().heal_all();
  });
  play_on(2, "kept", [](Copied& at) {
    at.world.host(at.first).crash();
    at.world.run_for(10s);
    at.world.host(at.second).crash();
    at.reboot(at.first);
  });
  play_on(2, "kept", [](Copied& at) {
    REQUIRE(at.world.ask(0, CreateService{people::copied_spec("moved", 2)}).result);
    at.world.run_for(20s);
    REQUIRE(at.move(at.second).result);
    (void)at.world.ask(0, MoveSlot{{"moved", 1, {}}, at.world.host(at.first).id()});
    at.world.run_for(20s);
    const std::string both =
        R"({"Name":"both","TaskTemplate":{"ContainerSpec":{"Image":"nginx","Mounts":[)"
        R"({"Type":"volume","Source":"kept","Target":"/a"},)"
        R"({"Type":"volume","Source":"moved","Target":"/b"}]}}})";
    REQUIRE(at.world.ask(0, CreateService{both}).result);
  });
  for (const std::string_view phase : kPhaseNames) CHECK_MESSAGE(reached.contains(phase), phase);
}

TEST_CASE("sim: copies under faults") {
  using enum FaultKind;
  std::map<std::string_view, uint64_t> judged;
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    RunShape shape;
    shape.seed = seed;
    shape.hosts = 3;
    shape.kinds = {kCopier, kKill, kCrash, kPartition, kDrain};
    INFO(command_line(shape));
    World world(seed, shape.hosts);
    (void)play(world, shape);
    sound(world);
    for (const auto& [about, times] : world.checkers().back()->judged()) judged[about] += times;
  }
  for (const char* about : {"overwrites", "promotions", "handovers", "histories", "standbys"}) {
    INFO(std::string(about));
    CHECK(judged[about] >= 4);
  }
}

}  // namespace kith::sim
