// A single replica on shared storage: docs/design/failover.md.

#include "people.h"
#include "scenario.h"

namespace kith::sim::shared_writer_test {

const SlotKey kSlot{"db", 1, {}};
const StorageItem kFolder{StorageItem::Kind::kPath, "/mnt/nas/db"};
const std::string kBind = R"({"Type":"bind","Source":"/mnt/nas/db","Target":"/d"})";
const std::string kPlugin =
    R"({"Type":"volume","Source":"rows","Target":"/d","VolumeOptions":{"DriverConfig":{"Name":"nas"}}})";
const std::string kExternal = R"({"Type":"volume","Source":"rows","Target":"/d"})";
const std::vector<std::string> kMounts = {kBind, kPlugin, kExternal};

std::string db_spec(const std::string& mounts, const std::string& rest = "",
                    const std::string& task = "", const std::string& image = "nginx") {
  return R"({"Name":"db",)" + rest + R"("TaskTemplate":{)" + task +
         R"("ContainerSpec":{"Image":")" + image + R"(","Mounts":[)" + mounts + "]}}}";
}

/// Hosts that all reach one share. No two of them may ever run `db` at once.
struct Nas {
  explicit Nas(size_t hosts, bool upgraded = true) : world(980 + hosts, hosts) {
    for (size_t on = 0; on < hosts; ++on) {
      storage(on).put_share(kFolder, 77);
      storage(on).put_share({StorageItem::Kind::kVolume, "rows"}, 5, "driver=nas");
      if (!upgraded) std::erase(world.host(on).capabilities.features, kSharedWritersFeature);
    }
    world.start_all();
    world.run_for(30s);
  }
  ~Nas() { sound(world); }

  FakeStorage& storage(size_t on) { return world.host(on).engine().storage(); }
  Node& node() { return world.host(world.live().front()).node(); }
  const ServiceDoc& doc() { return *node().catalog().services().at("db"); }
  std::set<size_t> writers() {
    const std::vector<size_t> hosts = world.running()[kSlot];
    return {hosts.begin(), hosts.end()};
  }
  void run(Duration time) {
    CHECK_FALSE(world.run_until([&] { return writers().size() > 1; }, time));
  }
  void ask(const Edit& edit) {
    const Answer answer = world.ask(world.live().front(), edit);
    REQUIRE_MESSAGE(answer.result, (answer.error ? answer.error->message : ""));
    run(45s);
  }
  void update(const std::string& spec) {
    ask(UpdateService{doc().id, index_of(node().documents(), service_key("db")), spec});
  }
  size_t host() {
    REQUIRE_MESSAGE(writers().size() == 1, world.story(60));
    return *writers().begin();
  }
  bool guarded() { return world.host(host()).engine().running().at(0)->run_until != kNever; }
  uint64_t starts() {
    uint64_t out = 0;
    for (size_t on = 0; on < world.size(); ++on) out += world.host(on).engine().starts();
    return out;
  }
  void remove(size_t on) {
    world.host(on).crash();
    run(30s);
    ask(RemoveNode{world.host(on).id()});
  }

  World world;
};

TEST_CASE("sim: a single replica on shared storage fails over under a lease") {
  for (const std::string& mounts : kMounts) {
    INFO(mounts);
    Nas at(3);
    at.ask(CreateService{db_spec(mounts)});
    CHECK(at.guarded());
    CHECK(at.starts() == 1);
    const size_t first = at.host();
    at.world.host(first).kill_agent();
    at.run(45s);
    CHECK(at.host() != first);
  }
}

TEST_CASE("sim: a single replica on shared storage gets its lease while a host is down") {
  Nas at(5);
  at.ask(CreateService{R"({"Name":"other","Labels":{"io.kith.failover":"majority"},)"
                       R"("TaskTemplate":{"ContainerSpec":{"Image":"nginx"}}})"});
  at.world.host(4).crash();
  at.run(30s);
  at.ask(CreateService{db_spec(kBind)});
  const size_t first = at.host();
  at.world.host(first).kill_agent();
  at.run(45s);
  CHECK(at.host() != first);
}

TEST_CASE("sim: a single replica on shared storage waits without a majority") {
  Nas at(3);
  at.ask(CreateService{db_spec(kBind)});
  const size_t left = (at.host() + 1) % 3;
  at.world.host((left + 1) % 3).crash();
  at.world.host((left + 2) % 3).kill_agent();
  at.run(60s);
  CHECK(at.writers().empty());
  CHECK(at.node().explain(kSlot)->verdict.find("needs a lease from 2") != std::string::npos);
}

TEST_CASE("sim: on two hosts a writer to shared storage runs without a lease, and is waited for") {
  for (const std::string& mounts : kMounts) {
    INFO(mounts);
    Nas at(2);
    at.ask(CreateService{db_spec(mounts)});
    const size_t first = at.host();
    const size_t other = 1 - first;
    at.world.host(other).crash();
    at.run(60s);
    CHECK(at.starts() == 1);
    // The other host boots without a record of the task.
    at.world.host(first).kill_agent();
    at.world.host(other).boot();
    at.world.start(other);
    at.run(60s);
    CHECK(at.host() == first);
    CHECK(status_says(at.world, other, "An automatic failover needs three hosts"));
    at.world.host(first).crash();
    at.ask(MoveSlot{kSlot, at.world.host(other).id()});
    CHECK(at.host() == other);
  }
}

TEST_CASE("sim: a writer to shared storage stops before it moves, with and without a lease") {
  for (const size_t hosts : {2, 3}) {
    INFO(hosts);
    Nas at(hosts);
    at.ask(CreateService{db_spec(kBind)});
    size_t before = at.host();
    const auto has_moved = [&] { return std::exchange(before, at.host()) != at.host(); };
    at.ask(MoveSlot{kSlot, at.world.host((before + 1) % hosts).id()});
    CHECK(has_moved());
    const size_t drained = before;
    people::set_availability(at.world, 0, drained, Availability::kDrain);
    at.run(45s);
    CHECK(has_moved());
    people::set_availability(at.world, 0, drained, Availability::kActive);
    at.run(10s);
    at.update(db_spec(kBind, "",
                      R"("Placement":{"Constraints":["node.hostname!=)" +
                          at.world.host(before).name() + R"("]},)"));
    CHECK(has_moved());
    at.update(db_spec(kBind));
    at.world.host(before).leave(Leave::kShutdown);
    at.run(45s);
    const size_t off = before;
    CHECK(has_moved());
    // It boots while the new host cannot answer.
    if (hosts > 2) continue;
    at.world.host(off).crash();
    at.world.host(before).kill_agent();
    at.world.host(off).boot();
    at.world.start(off);
    at.run(60s);
  }
}

TEST_CASE("sim: a writer to shared storage gets its lease after an upgrade, without a restart") {
  for (const std::string& mounts : {kBind, kPlugin}) {
    INFO(mounts);
    Nas at(3, false);
    at.ask(CreateService{db_spec(mounts)});
    for (size_t on = 0; on < 3; ++on) {
      CHECK_FALSE(at.doc().shared_writer);
      at.world.host(on).kill_agent();
      at.world.host(on).capabilities = own_capabilities();
      at.world.start(on);
      at.run(45s);
    }
    CHECK(at.guarded());
    CHECK(at.doc().policy_change == 0);
    CHECK(at.starts() == 1);
  }
}

TEST_CASE("sim: a writer to shared storage goes on when the cluster shrinks") {
  Nas at(3);
  at.ask(CreateService{db_spec(kPlugin)});
  const size_t home = at.host();
  SUBCASE("one host at a time") {
    at.remove((home + 1) % 3);
    at.remove((home + 2) % 3);
    CHECK(at.starts() == 1);
  }
  SUBCASE("both at once") {
    at.world.host((home + 1) % 3).crash();
    at.remove((home + 2) % 3);
    at.remove((home + 1) % 3);
  }
  CHECK_FALSE(at.guarded());
}

TEST_CASE("sim: a writer to shared storage gets no lease that could only stop it") {
  Nas at(3);
  std::string spec = db_spec(kPlugin + R"(,{"Type":"volume","Source":"own","Target":"/o"})");
  SUBCASE("it has local data too") {}
  SUBCASE("it has written to an anonymous volume") spec = db_spec(kPlugin, "", "", "volume");
  SUBCASE("it may run on one host") {
    spec = db_spec(
        kPlugin, "",
        R"("Placement":{"Constraints":["node.hostname==)" + at.world.host(0).name() + R"("]},)");
  }
  SUBCASE("its plugin has the scope local") {
    spec = db_spec(kPlugin);
    for (size_t on = 0; on < 3; ++on)
      at.storage(on).put_share({StorageItem::Kind::kVolume, "rows"}, 0, "driver=nas");
  }
  SUBCASE("the other hosts have other shares") {
    spec = db_spec(kBind);
    for (size_t on = 0; on < 3; ++on) at.storage(on).put_share(kFolder, 1 + on);
  }
  at.ask(CreateService{spec});
  const size_t home = at.host();
  for (const size_t other : {home + 1, home + 2}) at.world.host(other % 3).crash();
  at.run(60s);
  CHECK(at.host() == home);
  CHECK(at.starts() == 1);
}

TEST_CASE("sim: a writer to a shared folder fails over only to a host with that share") {
  Nas at(3);
  at.ask(CreateService{db_spec(kBind)});
  const size_t first = at.host();
  at.storage((first + 1) % 3).put(kFolder);
  at.storage((first + 2) % 3).put_share(kFolder, 78);
  at.world.host(first).crash();
  at.run(60s);
  CHECK(at.writers().empty());
  CHECK(status_says(at.world, (first + 1) % 3, "does not have the share"));
  at.storage((first + 2) % 3).put_share(kFolder, 77);
  at.run(60s);
  CHECK(at.host() == (first + 2) % 3);
}

TEST_CASE("sim: an update keeps the default lease, and a label or local data ends it") {
  Nas at(3);
  at.ask(CreateService{db_spec(kBind)});
  const size_t home = at.host();
  at.update(db_spec(kBind, R"("UpdateConfig":{"Order":"start-first"},)", "", "nginx:2"));
  CHECK(at.guarded());
  CHECK(at.starts() == 2);
  at.update(db_spec(kBind, R"("Labels":{"io.kith.failover":"manual"},)", "", "nginx:2"));
  CHECK_FALSE(at.guarded());
  at.update(db_spec(kBind, "", "", "nginx:2"));
  CHECK(at.guarded());
  CHECK(at.starts() == 2);
  at.update(db_spec(kBind + R"(,{"Type":"volume","Source":"own","Target":"/o"})"));
  CHECK(at.doc().spec.failover == Failover::kPinned);
  CHECK(at.host() == home);
  CHECK_FALSE(at.guarded());
}

}  // namespace kith::sim::shared_writer_test
