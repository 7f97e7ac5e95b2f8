// Standbys and moves of anonymous volumes: src/node/storage/README.md.

#include "failover/forecast.h"
#include "fake_copiers.h"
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
  void restart_agent(size_t on, bool upgraded) {
    world.host(on).kill_agent();
    world.host(on).capabilities = own_capabilities();
    if (!upgraded) std::erase(world.host(on).capabilities.features, kAnonymousCopiesFeature);
    world.start(on);
    world.run_for(60s);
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

TEST_CASE_FIXTURE(Hosts, "sim: anonymous volumes join the copies after the last upgrade") {
  const std::string spec = db_spec(kLeased, kNamed + R"(,{"Type":"volume","Target":"/v"})");
  const auto previewed = [&] { return node().preview({&spec, 1}, {})->front().survival; };
  CHECK(previewed() == to_string(Survival::kYes));
  restart_agent(2, false);
  CHECK(previewed() == to_string(Survival::kLosesData));
  ask(CreateService{spec});
  CHECK(survival() == Survival::kLosesData);
  CHECK(node().work().storage().copy_set_of(kSlot)->record.standbys.begin()->second ==
        StandbyState::kCurrent);
  restart_agent(2, true);
  CHECK(previewed() == to_string(Survival::kYes));
  fails_over();
}

}  // namespace kith::sim::anonymous_test
