// Reboots, drains, standbys and moves of anonymous volumes: src/node/storage/README.md.

#include "failover/forecast.h"
#include "fake_copiers.h"
#include "node/store/copy_policy.h"
#include "node/store/storage_needs.h"
#include "people.h"
#include "scenario.h"

namespace kith::sim::anonymous_test {

const std::string kCopied =
    R"("io.kith.volume-copies":"2","io.kith.volume-interval":"1s","io.kith.volume-delay":"8s")";
const std::string kLeased = kCopied + R"(,"io.kith.failover":"majority")";
const std::string kNamed = R"({"Type":"volume","Source":"rows","Target":"/rows"})";
const SlotKey kSlot{"db", 1, {}};

/// The image `volume` has a VOLUME at /v.
std::string db_spec(const std::string& labels, const std::string& mounts,
                    const std::string& image = "volume") {
  return R"({"Name":"db","Labels":{)" + labels + R"(},"TaskTemplate":{"ContainerSpec":{"Image":")" +
         image + R"(","Mounts":[)" + mounts + "]}}}";
}

struct Hosts {
  Hosts() {
    world.start_all();
    world.run_for(30s);
  }
  ~Hosts() { sound(world); }

  Node& node() { return world.host(world.live().front()).node(); }
  const ServiceDoc& doc() { return *node().catalog().services().at("db"); }
  void ask(const Edit& edit) {
    const Answer answer = world.ask(world.live().front(), edit);
    REQUIRE_MESSAGE(answer.result, (answer.error ? answer.error->message : ""));
    world.run_for(45s);
  }
  void update(const std::string& spec) {
    ask(UpdateService{doc().id, index_of(node().documents(), service_key("db")), spec});
  }
  size_t host() {
    const std::vector<size_t> hosts = world.running()[kSlot];
    REQUIRE(hosts.size() == 1);
    return hosts.front();
  }
  Folder data(size_t on) {
    return copiers.disk(on).volumes.at({StorageItem::Kind::kVolume, doc().id + ".1"});
  }
  Survival survival() {
    FailoverInput input = node().failover_input();
    input.has_image = {};
    return forecast_services(input)["db"].survival;
  }
  void restart_agent(size_t on) {
    world.host(on).kill_agent();
    world.start(on);
    world.run_for(60s);
  }
  void shut_down(const std::vector<size_t>& hosts) {
    for (const size_t on : hosts) world.host(on).leave(Leave::kShutdown);
    for (const size_t on : hosts) {
      within(world, 70s, "its agent exits", [&] { return !world.host(on).agent_up(); });
      world.host(on).crash();
    }
  }
  void boot(size_t on) {
    world.host(on).boot();
    world.start(on);
    world.run_for(60s);
  }
  void set(size_t on, Availability availability) {
    people::set_availability(world, world.live().front(), on, availability);
    world.run_for(60s);
  }
  uint64_t starts_beside(size_t on) {
    uint64_t out = 0;
    for (size_t other = 0; other < world.size(); ++other)
      if (other != on) out += world.host(other).engine().starts();
    return out;
  }
  std::string refusal(const Edit& edit) {
    const Answer answer = world.ask(world.live().front(), edit);
    return answer.error ? answer.error->message : "";
  }
  /// Crashes its host, and boots that again once a standby has taken over.
  void fails_over() {
    CHECK(survival() == Survival::kYes);
    const size_t lost = host();
    const Folder before = data(lost);
    REQUIRE_FALSE(before.writes.empty());
    world.run_for(5s);
    world.host(lost).crash();
    world.run_for(45s);
    CHECK(before.within(data(host())));
    world.host(lost).boot();
    world.start(lost);
    world.run_for(60s);
    CHECK(host() != lost);
    CHECK(survival() == Survival::kYes);
  }

  World world{970, 3};
  FakeCopiers& copiers = add_copiers(world);
};

TEST_CASE("sim: an anonymous volume fails over and is drained, alone or beside a named one") {
  for (const std::string& labels : {kLeased, kCopied + R"(,"io.kith.failover":"eager")"})
    for (const std::string& mounts : {std::string(), kNamed}) {
      INFO((labels + mounts));
      Hosts at;
      at.ask(CreateService{db_spec(labels, mounts)});
      at.fails_over();
      const size_t drained = at.host();
      const Folder before = at.data(drained);
      people::set_availability(at.world, 0, drained, Availability::kDrain);
      at.world.run_for(30s);
      CHECK(at.host() != drained);
      CHECK(before.within(at.data(at.host())));
    }
}

TEST_CASE_FIXTURE(Hosts, "sim: by default an anonymous volume's standby waits for the user") {
  ask(CreateService{db_spec(kCopied, "")});
  CHECK(survival() == Survival::kNo);
  const NodeId standby = node().work().storage().copy_set_of(kSlot)->record.standbys.begin()->first;
  const Folder before = data(host());
  world.run_for(5s);
  world.host(host()).crash();
  world.run_for(60s);
  CHECK(world.running_count("db") == 0);
  ask(MoveSlot{kSlot, standby});
  CHECK(before.within(data(host())));
}

TEST_CASE("sim: a move carries an anonymous volume without a standby, there and back") {
  for (const std::string policy : {"eager", "pinned", "manual", "majority"})
    for (const std::string& mounts : {std::string(), kNamed}) {
      const std::string spec = db_spec(R"("io.kith.failover":")" + policy + '"', mounts);
      INFO(spec);
      Hosts at;
      at.ask(CreateService{spec});
      CHECK(at.doc().storage.anonymous.empty());
      const Survival before = at.survival();
      for (const size_t to : {(at.host() + 1) % 3, at.host()}) {
        const size_t from = at.host();
        at.ask(MoveSlot{kSlot, at.world.host(to).id()});
        REQUIRE(at.host() == to);
        CHECK(at.data(from).within(at.data(to)));
      }
      CHECK(at.survival() == before);
      at.update(spec);
      CHECK(at.doc().storage.anonymous.empty());
    }
}

const std::vector<std::string> kWaiting = {"", R"("io.kith.failover":"manual")",
                                           R"("io.kith.failover":"majority")"};

TEST_CASE("sim: a slot waits for the reboot of the host with its anonymous volume") {
  for (const std::string& labels : kWaiting) {
    INFO(labels);
    Hosts at;
    at.ask(CreateService{db_spec(labels, "")});
    const size_t home = at.host();
    at.shut_down({home});
    at.world.run_for(8min);
    CHECK(at.node().explain(kSlot)->verdict.find("which has its anonymous volumes") !=
          std::string::npos);
    at.boot(home);
    CHECK(at.host() == home);
    CHECK(at.starts_beside(home) == 0);
  }
}

TEST_CASE_FIXTURE(Hosts,
                  "sim: each replica returns to its anonymous volume after all hosts were off") {
  std::string spec = db_spec("", "");
  ask(CreateService{spec.insert(1, R"("Mode":{"Replicated":{"Replicas":3}},)")});
  const auto before = world.running();
  shut_down({0, 1, 2});
  for (const size_t on : {2, 1, 0}) {
    boot(on);
    for (const auto& [slot, hosts] : world.running()) CHECK(hosts == before.at(slot));
  }
  CHECK(world.running() == before);
}

TEST_CASE("sim: a single replica waits for a failed host with its written anonymous volume") {
  for (const std::string& labels : kWaiting)
    for (const bool shutdown : {false, true}) {
      INFO(labels << " " << shutdown);
      Hosts at;
      at.ask(CreateService{db_spec(labels, "")});
      CHECK(at.survival() == Survival::kNo);
      const size_t home = at.host();
      shutdown ? at.shut_down({home}) : at.world.host(home).crash();
      at.world.run_for(11min);
      at.restart_agent(at.world.live().front());
      const std::string verdict = at.node().explain(kSlot)->verdict;
      CHECK_MESSAGE(verdict.find("which has its anonymous volumes") != std::string::npos, verdict);
      at.boot(home);
      CHECK(at.host() == home);
      CHECK(at.starts_beside(home) == 0);
    }
}

TEST_CASE_FIXTURE(Hosts, "sim: a slot fails over until it first writes to its anonymous volume") {
  ask(CreateService{db_spec("", "", "volume-idle")});
  const size_t first = host();
  world.host(first).crash();
  world.run_for(30s);
  const size_t second = host();
  boot(first);
  world.host(second).engine().storage().put({StorageItem::Kind::kVolume, doc().id + ".1"});
  world.run_for(7s);
  world.host(second).crash();
  world.run_for(60s);
  CHECK(world.running_count("db") == 0);
}

TEST_CASE_FIXTURE(Hosts, "sim: a slot without anonymous volumes forgets those of a lost host") {
  ask(CreateService{db_spec("", "")});
  world.host(host()).crash();
  world.run_for(30s);
  SimHost& other = world.host(world.live().front());
  REQUIRE(other.node().take_over(kSlot, other.now()));
  world.run_for(30s);
  update(db_spec("", "", "plain"));
  world.host(host()).crash();
  world.run_for(45s);
  CHECK(world.running_count("db") == 1);
}

TEST_CASE_FIXTURE(Hosts, "sim: a written anonymous volume follows a new constraint") {
  ask(CreateService{db_spec("", "")});
  const size_t from = host();
  std::string spec = db_spec("", "");
  spec.insert(spec.find(R"("ContainerSpec")"), R"("Placement":{"Constraints":["node.hostname!=)" +
                                                   world.host(from).name() + R"("]},)");
  update(spec);
  REQUIRE(host() != from);
  CHECK(data(from).within(data(host())));
}

TEST_CASE_FIXTURE(Hosts,
                  "sim: a task that a constraint rules out serves until its volume is copied") {
  ask(CreateService{db_spec("", "")});
  const size_t from = host();
  copiers.copy_steps = 1'000'000;
  std::string spec = db_spec("", "");
  spec.insert(spec.find(R"("ContainerSpec")"), R"("Placement":{"Constraints":["node.hostname!=)" +
                                                   world.host(from).name() + R"("]},)");
  update(spec);
  CHECK(node().work().storage().copy_set_of(kSlot) != nullptr);
  CHECK(host() == from);
}

TEST_CASE("sim: a slot leaves its anonymous volume for eager, a user, or if it has not written") {
  for (const std::string why : {"eager", "failure", "absence", "user", "user after a failure"}) {
    INFO(why);
    Hosts at;
    const bool idle = why == "failure" || why == "absence";
    at.ask(CreateService{db_spec(why == "eager" ? R"("io.kith.failover":"eager")" : "", "",
                                 idle ? "volume-idle" : "volume")});
    const size_t first = at.host();
    why.ends_with("failure") ? at.world.host(first).crash() : at.shut_down({first});
    at.world.run_for(20s);
    CHECK(at.world.running_count("db") == size_t{why == "eager" || why == "failure"});
    if (why == "absence") at.world.run_for(10min);
    if (why.starts_with("user")) {
      SimHost& other = at.world.host(at.world.live().front());
      CHECK(at.refusal(MoveSlot{kSlot, other.id()}).find("--no-copy") != std::string::npos);
      REQUIRE(other.node().take_over(kSlot, other.now()));
      at.world.run_for(20s);
    }
    const size_t second = at.host();
    CHECK(at.starts_beside(first) == 1);
    at.boot(first);
    CHECK(at.host() == second);
    // The newer volume is now the one that counts.
    if (why == "eager") continue;
    at.shut_down({second});
    at.boot(second);
    CHECK(at.host() == second);
  }
}

TEST_CASE("sim: a drain and a leave take an anonymous volume along without a standby") {
  for (const std::string& labels : kWaiting)
    for (const bool leaves : {false, true}) {
      INFO(labels << " " << leaves);
      Hosts at;
      at.ask(CreateService{db_spec(labels, "")});
      const size_t from = at.host();
      if (leaves) {
        at.world.host(from).leave(Leave::kStop);
        at.world.run_for(90s);
      } else {
        at.set(from, Availability::kDrain);
      }
      REQUIRE(at.host() != from);
      REQUIRE_FALSE(at.data(from).writes.empty());
      CHECK(at.data(from).within(at.data(at.host())));
      CHECK(at.starts_beside(from) == 1);
    }
}

TEST_CASE_FIXTURE(Hosts,
                  "sim: a task serves on a drained host until its anonymous volume is copied") {
  ask(CreateService{db_spec("", "")});
  const size_t from = host();
  copiers.copy_steps = 1'000'000;
  set(from, Availability::kDrain);
  CHECK(node().work().storage().copy_set_of(kSlot) != nullptr);
  CHECK(host() == from);
  CHECK(starts_beside(from) == 0);
}

TEST_CASE("sim: a slot waits for its anonymous volume if its host goes during the copy") {
  for (const std::string how : {"leave", "failure", "shutdown"}) {
    INFO(how);
    Hosts at;
    at.ask(CreateService{db_spec("", "")});
    const size_t from = at.host();
    at.copiers.copy_steps = 1'000'000;
    if (how == "leave") {
      at.world.host(from).leave(Leave::kStop);
      within(at.world, 90s, "its agent exits", [&] { return !at.world.host(from).agent_up(); });
    } else {
      at.set(from, Availability::kDrain);
      how == "failure" ? at.world.host(from).crash() : at.shut_down({from});
    }
    at.world.run_for(how == "shutdown" ? 11min : 1min);
    CHECK(at.starts_beside(from) == 0);
    SimHost& other = at.world.host(at.world.live().front());
    REQUIRE(other.node().take_over(kSlot, other.now()));
    at.world.run_for(30s);
    const size_t to = at.host();
    CHECK(to != from);
    if (how == "leave") continue;
    at.boot(from);
    CHECK(at.node().work().storage().copy_set_of(kSlot) == nullptr);
    CHECK(at.host() == to);
  }
}

TEST_CASE_FIXTURE(Hosts, "sim: a member that has run once holds up no move of its group") {
  ask(CreateService{db_spec("", kNamed)});
  ask(CreateService{R"({"Name":"init","TaskTemplate":{"RestartPolicy":{"Condition":"none"},)"
                    R"("ContainerSpec":{"Image":"volume","Mounts":[)" +
                    kNamed + "]}}}"});
  const size_t from = host();
  for (const auto& entry : node().catalog().tasks_by_slot()->of({"init", 1, {}}))
    world.host(from).engine().exit(entry.record->id, 0);
  world.run_for(20s);
  REQUIRE(world.running_count("init") == 0);
  ask(MoveSlot{kSlot, world.host((from + 1) % 3).id()});
  CHECK(host() == (from + 1) % 3);
}

TEST_CASE_FIXTURE(Hosts, "sim: a slot that has run elsewhere since waits for no drained host") {
  ask(CreateService{db_spec("", "", "volume-idle")});
  const size_t first = host();
  world.host(first).crash();
  world.run_for(45s);
  update(db_spec("", "", "plain"));
  boot(first);
  set(first, Availability::kDrain);
  world.host(host()).crash();
  world.run_for(45s);
  CHECK(world.running_count("db") == 1);
}

TEST_CASE("sim: an anonymous volume in memory holds up no drain") {
  for (const std::string image : {"plain", "volume"}) {
    INFO(image);
    Hosts at;
    at.ask(
        CreateService{db_spec("",
                              R"({"Type":"volume","Target":"/x","VolumeOptions":)"
                              R"({"DriverConfig":{"Options":{"type":"tmpfs","device":"tmpfs"}}}})",
                              image)});
    const size_t from = at.host();
    at.set(from, Availability::kDrain);
    REQUIRE(at.host() != from);
    if (image == "volume") CHECK(at.data(from).within(at.data(at.host())));
  }
}

TEST_CASE_FIXTURE(Hosts, "sim: the advice for a held slot under a lease works") {
  const std::string spec = db_spec(kWaiting.back(), "", "volume-uncopyable");
  ask(CreateService{spec});
  const size_t from = host();
  set(from, Availability::kDrain);
  CHECK(status_says(world, (from + 1) % 3, "`docker service scale db=0` and then `db=1`"));
  update(std::string(spec).insert(1, R"("Mode":{"Replicated":{"Replicas":0}},)"));
  update(spec);
  CHECK(world.running_count("db") == 0);
  SimHost& other = world.host((from + 1) % 3);
  REQUIRE(other.node().take_over(kSlot, other.now()));
  world.run_for(30s);
  CHECK(host() == (from + 1) % 3);
}

TEST_CASE_FIXTURE(Hosts, "sim: a drain that cannot copy an anonymous volume says so, and waits") {
  ask(CreateService{db_spec("", "", "volume-uncopyable")});
  const size_t from = host();
  set(from, Availability::kDrain);
  CHECK(host() == from);
  CHECK(status_says(world, (from + 1) % 3, "its anonymous volumes have not moved"));
  SimHost& other = world.host((from + 1) % 3);
  REQUIRE(other.node().take_over(kSlot, other.now()));
  world.run_for(30s);
  CHECK(host() == (from + 1) % 3);
}

TEST_CASE_FIXTURE(Hosts,
                  "sim: a move of a slot that does not run leaves no anonymous volume unasked") {
  ask(CreateService{db_spec("", kNamed)});
  const size_t home = host();
  const NodeId to = world.host((home + 1) % 3).id();
  set(home, Availability::kDrain);
  REQUIRE(world.running_count("db") == 0);
  CHECK(refusal(MoveSlot{kSlot, to})
            .starts_with("db.1 does not run, so its anonymous volumes on " +
                         world.host(home).name()));
  set(home, Availability::kActive);
  ask(MoveSlot{kSlot, to});
  CHECK(data(home).within(data(host())));
  set(host(), Availability::kDrain);
  ask(MoveSlot{kSlot, world.host(home).id()});  // the first move has listed it
  CHECK(host() == home);
}

TEST_CASE_FIXTURE(Hosts, "sim: copies are refused for an anonymous volume that cannot be copied") {
  const auto mount = [](const std::string& driver) {
    return kNamed + R"(,{"Type":"volume","Target":"/x","VolumeOptions":{"DriverConfig":)" + driver +
           "}}";
  };
  const std::string plugin = mount(R"({"Name":"rexray"})");
  std::string many = kNamed;
  for (int i = 0; i <= 16; ++i)
    many += R"(,{"Type":"volume","Target":"/)" + std::to_string(i) + "\"}";
  const auto names = [&](const Edit& edit, const std::string& path) {
    return refusal(edit).find("cannot copy its anonymous volume at " + path + ",") !=
           std::string::npos;
  };
  CHECK(names(CreateService{db_spec(kCopied, plugin)}, "/x"));
  CHECK(names(CreateService{db_spec(kCopied, mount(R"({"Options":{"size":"1g"}})"))}, "/x"));
  CHECK(names(CreateService{db_spec(kCopied, many)}, "/16"));
  ask(CreateService{db_spec(kCopied, mount(R"({"Options":{"type":"tmpfs","device":"tmpfs"}})"))});
  CHECK(names(UpdateService{doc().id, index_of(node().documents(), service_key("db")),
                            db_spec(kCopied, plugin)},
              "/x"));

  // As 0.5.0 has stored it.
  ServiceDoc stored = doc();
  stored.spec_json = db_spec(kCopied, plugin);
  stored.spec = *parse_service_spec(stored.spec_json);
  CHECK(storage_needs(stored).copies.count == 2);
  ServiceDoc updated = stored;
  updated.spec_json = db_spec(kCopied, plugin, "volume:2");
  CHECK(check_copyable(updated, &stored));
  stored.storage.copies_since = 0;
  CHECK_FALSE(check_copyable(updated, &stored));
}

TEST_CASE("sim: copies follow an image that drops an anonymous volume, and one that adds it") {
  for (const std::string& mounts : {std::string(), kNamed}) {
    INFO(mounts);
    Hosts at;
    at.ask(CreateService{db_spec(kLeased, mounts)});
    at.update(db_spec(kLeased, mounts, "plain"));
    CHECK(at.doc().storage.anonymous.empty());
    // The first host is still the primary of the volume that was dropped.
    const size_t first = at.host();
    at.world.host(first).crash();
    at.world.run_for(60s);
    at.update(db_spec(kLeased, mounts));
    const size_t second = at.host();
    at.world.host(first).boot();
    at.world.start(first);
    at.world.run_for(60s);
    CHECK(at.host() == second);
    at.fails_over();
  }
}

TEST_CASE_FIXTURE(Hosts, "sim: an anonymous volume is at risk until its first copy is whole") {
  ask(CreateService{db_spec(kLeased, kNamed, "plain")});
  CHECK(survival() == Survival::kYes);
  copiers.copy_steps = 1'000'000;
  update(db_spec(kLeased, kNamed));
  CHECK(survival() != Survival::kYes);
}

TEST_CASE_FIXTURE(Hosts, "sim: a service that is created again gets a new anonymous volume") {
  ask(CreateService{db_spec(kLeased, kNamed)});
  const Folder old = data(host());
  ask(RemoveService{doc().id});
  ask(CreateService{db_spec(kLeased, kNamed)});
  CHECK_FALSE(old.within(data(host())));
  fails_over();
}

}  // namespace kith::sim::anonymous_test
