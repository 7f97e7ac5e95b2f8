// Services follow their data: src/node/storage/README.md.

#include "scenario.h"

namespace kith::sim {
namespace {

const StorageItem kVolume{StorageItem::Kind::kVolume, "data"};
const StorageItem kFolder{StorageItem::Kind::kPath, "/srv/up"};

/// Hosts of which `holders` have had the item since before kith was installed.
std::unique_ptr<World> with_data(uint64_t seed, const StorageItem& item,
                                 const std::vector<size_t>& holders) {
  auto world = std::make_unique<World>(seed, 4);
  for (const size_t host : holders) world->host(host).engine().storage().put(item);
  world->start_all();
  REQUIRE(world->run_until([&] { return world->converged(); }, 30s));
  world->run_for(10s);
  return world;
}

/// Where the service's tasks run.
std::set<size_t> hosts_of(const World& world, const std::string& service) {
  std::set<size_t> out;
  for (const auto& [slot, hosts] : world.running())
    if (slot.service == service) out.insert(hosts.begin(), hosts.end());
  return out;
}

void comes_to(World& world, const std::string& service, size_t host) {
  within(world, 30s, service + " runs on " + world.host(host).name(),
         [&] { return hosts_of(world, service) == std::set{host}; });
}

void waits(World& world, const std::string& service, size_t viewer, const std::string& why) {
  world.run_for(30s);
  CHECK(world.running_count(service) == 0);
  INFO(why);
  CHECK(status_says(world, viewer, why));
}

size_t copies(const World& world, const StorageItem& item) {
  size_t count = 0;
  for (size_t i = 0; i < world.size(); ++i)
    count += world.host(i).engine().storage().presence(item) == Presence::kData ? 1 : 0;
  return count;
}

void reboot(World& world, size_t host) {
  world.host(host).boot();
  world.start(host);
}

}  // namespace

TEST_CASE("sim: a new service starts where its volume already is") {
  for (size_t holder = 0; holder < 4; ++holder) {
    auto world = with_data(700 + holder, kVolume, {holder});
    REQUIRE(world->create(0, "stored", 1).result);
    comes_to(*world, "stored", holder);
    CHECK(copies(*world, kVolume) == 1);
    sound(*world);
  }
}

TEST_CASE("sim: a network that appears on all hosts at once starts each replica once") {
  const StorageItem lan{StorageItem::Kind::kNetwork, "lan"};
  auto world = with_data(790, lan, {});
  REQUIRE(world
              ->ask(0, CreateService{R"({"Name":"dns","Mode":{"Replicated":{"Replicas":3}},
      "TaskTemplate":{"ContainerSpec":{"Image":"dns"},"Networks":[{"Target":"lan"}],
      "Placement":{"MaxReplicas":1}}})"})
              .result);
  waits(*world, "dns", 0, "network lan");
  for (size_t i = 0; i < world->size(); ++i) {
    world->host(i).engine().storage().put(lan);
    world->host(i).take(
        [](Node& node, Now now, NodeEffects& out) { node.host(StorageChanged{}, now, out); });
  }
  std::set<std::string> started;
  within(*world, 30s, "all run", [&] {
    for (size_t i = 0; i < world->size(); ++i)
      for (const TaskRecord& task : world->tasks_of(i)) started.insert(task.id);
    return world->runs_exactly("dns", 3);
  });
  CHECK(started.size() == 3);
  CHECK(hosts_of(*world, "dns").size() == 3);
  sound(*world);
}

TEST_CASE("sim: replicas share a volume that exists, and get one each of a new one") {
  for (const bool exists : {true, false}) {
    auto world = with_data(718, kVolume, exists ? std::vector<size_t>{2} : std::vector<size_t>{});
    std::set<size_t> before;
    for (int deployment = 0; deployment < 2; ++deployment) {
      REQUIRE(world->create(0, "stored", 3).result);
      within(*world, 30s, "all run", [&] { return world->runs_exactly("stored", 3); });
      world->run_for(10s);
      CHECK(copies(*world, kVolume) == (exists ? 1 : 3));
      if (deployment == 1) CHECK(hosts_of(*world, "stored") == before);
      before = hosts_of(*world, "stored");
      REQUIRE(world->remove(0, "stored").result);
      world->run_for(10s);
    }
    sound(*world);
  }
}

TEST_CASE("sim: a volume is remembered after its service is removed, while its host is down") {
  auto world = with_data(704, kFolder, {3});
  REQUIRE(world->create(0, "sharer", 1).result);  // which creates the volume
  comes_to(*world, "sharer", 3);
  REQUIRE(world->remove(0, "sharer").result);
  world->run_for(10s);
  for (size_t i = 0; i < 4; ++i) world->host(i).crash();
  for (size_t i = 0; i < 3; ++i) reboot(*world, i);
  world->run_for(30s);
  REQUIRE(world->create(1, "stored", 1).result);
  waits(*world, "stored", 0, "waits for n4 (down): volume data is there");
  reboot(*world, 3);
  comes_to(*world, "stored", 3);
  CHECK(copies(*world, kVolume) == 1);
  sound(*world);
}

TEST_CASE("sim: a reinstalled host gets its service back only with the volume") {
  auto world = with_data(705, kVolume, {2});
  REQUIRE(world->create(0, "stored", 1).result);
  comes_to(*world, "stored", 2);
  world->run_for(10s);
  world->host(2).crash();
  world->host(2).lose_disk();
  world->run_for(10s);
  SUBCASE("it has it") {
    reboot(*world, 2);
  }
  SUBCASE("it has not") {
    world->host(2).engine().storage().wipe();
    reboot(*world, 2);
    waits(*world, "stored", 0, "n3 was reinstalled and does not have it");
    world->host(2).engine().storage().put(kVolume);
  }
  comes_to(*world, "stored", 2);
  CHECK(copies(*world, kVolume) == 1);
  sound(*world);
}

TEST_CASE("sim: a service whose volume was deleted starts empty only when it is told to") {
  auto world = with_data(706, kVolume, {1});
  REQUIRE(world->create(0, "stored", 1).result);
  comes_to(*world, "stored", 1);
  world->run_for(10s);
  world->host(1).crash();
  world->host(1).engine().storage().wipe();
  reboot(*world, 1);
  waits(*world, "stored", 0, "it was on n2 and is gone");
  REQUIRE(world->ask(0, MoveHome{{"stored", 1, {}}, world->host(1).id()}).result);
  comes_to(*world, "stored", 1);
  // That permission is used up.
  world->run_for(10s);
  world->host(1).crash();
  world->host(1).engine().storage().wipe();
  reboot(*world, 1);
  waits(*world, "stored", 0, "it was on n2 and is gone");
  sound(*world);
}

TEST_CASE("sim: a waiting service does not start on an empty or half restored volume") {
  auto world = with_data(717, kVolume, {1});
  REQUIRE(world->create(0, "stored", 1).result);
  comes_to(*world, "stored", 1);
  world->run_for(10s);
  world->host(1).crash();
  FakeStorage& disk = world->host(1).engine().storage();
  disk.wipe();
  reboot(*world, 1);
  waits(*world, "stored", 0, "is gone");
  disk.put(kVolume, Presence::kEmpty);
  waits(*world, "stored", 0, "is gone");
  for (int piece = 0; piece < 10; ++piece) {
    disk.put(kVolume);
    world->run_for(6s);
  }
  CHECK(world->running_count("stored") == 0);
  comes_to(*world, "stored", 1);
  sound(*world);
}

namespace {

/// Of a cluster in which the service has run on n2. `older`: as kith 0.2.0 wrote it.
RestoreDocuments backup_with_data(const std::string& more, bool older,
                                  const std::vector<size_t>& holders = {1}) {
  auto world = with_data(730, kVolume, holders);
  if (holders.size() > 1) {  // an earlier service chooses between the copies
    REQUIRE(world->create(1, "stored", 1).result);
    waits(*world, "stored", 1, "there are copies on");
    REQUIRE(world->ask(1, MoveSlot{{"stored", 1, {}}, world->host(1).id(), true}).result);
    comes_to(*world, "stored", 1);
    world->run_for(5s);
    REQUIRE(world->remove(1, "stored").result);
    world->run_for(15s);
  }
  REQUIRE(
      world
          ->ask(
              1,
              CreateService{
                  R"({"Name":"stored","TaskTemplate":{"ContainerSpec":{"Image":"i","Mounts":[{"Type":"volume",)"
                  R"("Source":"data","Target":"/v"}]}})" +
                  more + "}"})
          .result);
  world->run_for(30s);
  REQUIRE(hosts_of(*world, "stored").contains(1));
  Backup backup = world->host(0).node().backup().contents();
  for (Backup::Entry& entry : backup.entries)
    if (older && entry.key == "service/stored")
      entry.body = to_json(*world->host(0).node().catalog().services().at("stored"));
  return {std::make_shared<const Backup>(std::move(backup))};
}

}  // namespace

TEST_CASE("sim: a restored service waits for its data, and takes it on any host") {
  for (const std::string failover : {"pinned", "manual", "eager"})
    for (const bool older : {false, true}) {
      CAPTURE(failover);
      CAPTURE(older);
      const auto backup =
          backup_with_data(R"(,"Labels":{"io.kith.failover":")" + failover + "\"}", older);
      auto world = with_data(731, kVolume, {});
      REQUIRE(world->ask(0, backup).result);
      waits(*world, "stored", 2, "not part of the restored backup");
      CHECK_FALSE(world->ask(0, MoveSlot{{"stored", 1, {}}, world->host(2).id()}).result);
      world->host(3).engine().storage().put(kVolume);
      comes_to(*world, "stored", 3);
      world->run_for(30s);
      CHECK(hosts_of(*world, "stored") == std::set<size_t>{3});
      CHECK(copies(*world, kVolume) == 1);
    }
}

TEST_CASE("sim: a restored service takes an outdated copy or no data only on request") {
  for (const bool older : {false, true}) {
    CAPTURE(older);
    const auto backup = backup_with_data("", older, {1, 2});
    for (const size_t chosen : {size_t{2}, size_t{3}}) {
      auto world = with_data(732, kVolume, {2});
      REQUIRE(world->ask(0, backup).result);
      waits(*world, "stored", 0, "The copy on n3 may be outdated");
      REQUIRE(world->ask(0, MoveSlot{{"stored", 1, {}}, world->host(chosen).id(), true}).result);
      comes_to(*world, "stored", chosen);
    }
    auto world = with_data(733, kVolume, {1, 2});
    REQUIRE(world->ask(2, backup).result);
    comes_to(*world, "stored", 1);
  }
}

TEST_CASE("sim: each restored replica waits for its own data") {
  for (const std::string mode : {R"({"Global":{}})", R"({"Replicated":{"Replicas":4}})"}) {
    CAPTURE(mode);
    const auto backup = backup_with_data(R"(,"Mode":)" + mode, false, {});
    auto world = with_data(734, kVolume, {});
    REQUIRE(world->ask(0, backup).result);
    for (size_t host = 0; host < world->size(); ++host) {
      world->run_for(40s);
      CHECK(world->running_count("stored") == host);
      CHECK(copies(*world, kVolume) == host);
      CHECK(status_says(*world, 0, "service stored waits"));
      world->host(host).engine().storage().put(kVolume);
    }
    within(*world, 40s, "all run",
           [&] { return hosts_of(*world, "stored").size() == world->size(); });
  }
}

TEST_CASE("sim: of two copies the user chooses one, wherever it is deployed from, and that lasts") {
  auto world = with_data(707, kVolume, {1, 2});
  REQUIRE(world->create(0, "stored", 1).result);
  waits(*world, "stored", 0, "there are copies on n2 (2.0 kB) and n3 (4.0 kB)");
  REQUIRE(world->remove(0, "stored").result);
  world->run_for(5s);
  REQUIRE(world->create(1, "stored", 1).result);
  waits(*world, "stored", 0, "`kith move --no-copy stored.1 n3`");
  REQUIRE(world->ask(0, MoveSlot{{"stored", 1, {}}, world->host(2).id(), true}).result);
  comes_to(*world, "stored", 2);
  world->run_for(5s);
  REQUIRE(world->remove(0, "stored").result);
  within(*world, 10s, "it is gone", [&] { return world->running_count("stored") == 0; });
  world->run_for(5s);
  REQUIRE(world->create(1, "stored", 1).result);
  comes_to(*world, "stored", 2);
  sound(*world);
}

TEST_CASE("sim: services that share a volume or a namespace are placed and moved together") {
  auto world = with_data(708, kFolder, {3});
  for (const char* name : {"sidecar", "sharer", "stored"})
    REQUIRE(world->create(0, name, 2).result);
  for (const char* name : {"sidecar", "sharer", "stored"}) comes_to(*world, name, 3);
  world->run_for(5s);
  REQUIRE(world->ask(0, MoveHome{{"stored", 1, {}}, world->host(1).id()}).result);
  for (const char* name : {"sidecar", "sharer", "stored"}) comes_to(*world, name, 1);
  world->run_for(30s);
  for (const char* name : {"sidecar", "sharer", "stored"}) CHECK(world->runs_exactly(name, 2));
  // Without the other's network it would only seem to work.
  REQUIRE(world->remove(0, "stored").result);
  within(*world, 10s, "the sidecar stops", [&] { return world->running_count("sidecar") == 0; });
  sound(*world);
}

TEST_CASE("sim: slots that are scaled away move with their group") {
  auto world = with_data(709, kVolume, {3});
  for (const char* name : {"sharer", "stored"}) REQUIRE(world->create(0, name, 2).result);
  for (const char* name : {"sharer", "stored"}) comes_to(*world, name, 3);
  world->run_for(5s);
  REQUIRE(world->scale(0, "sharer", 0).result);
  REQUIRE(world->scale(0, "stored", 1).result);
  world->run_for(5s);
  REQUIRE(world->ask(0, MoveHome{{"stored", 1, {}}, world->host(1).id()}).result);
  comes_to(*world, "stored", 1);
  for (const char* name : {"sharer", "stored"}) REQUIRE(world->scale(0, name, 2).result);
  within(*world, 30s, "all run",
         [&] { return world->runs_exactly("sharer", 2) && world->runs_exactly("stored", 2); });
  for (const char* name : {"sharer", "stored"})
    CHECK(hosts_of(*world, name) == std::set<size_t>{1});
  sound(*world);
}

TEST_CASE("sim: a folder that exists nowhere is created on the deploying host") {
  for (size_t host = 0; host < 4; ++host) {
    auto world = with_data(710 + host, kFolder, {});
    REQUIRE(world->create(host, "sharer", 1).result);
    comes_to(*world, "sharer", host);
    sound(*world);
  }
}

TEST_CASE("sim: a task with a read-only bind fails over only to a host that has the file") {
  auto world = with_data(714, kVolume, {});
  REQUIRE(world->create(0, "configured", 1).result);
  comes_to(*world, "configured", 0);
  world->run_for(5s);
  world->host(0).crash();
  comes_to(*world, "configured", 2);
  world->host(2).crash();
  waits(*world, "configured", 1, "waits for /srv/conf");
  reboot(*world, 0);
  comes_to(*world, "configured", 0);
  sound(*world);
}

TEST_CASE("sim: no folder is created while another host's file system does not answer") {
  auto world = with_data(715, kFolder, {2});
  world->host(2).engine().storage().set_hung(true);
  REQUIRE(world->create(0, "sharer", 1).result);
  waits(*world, "sharer", 0, "n3, whose file system does not answer");
  world->host(2).engine().storage().set_hung(false);
  comes_to(*world, "sharer", 2);
  CHECK(copies(*world, kFolder) == 1);
  sound(*world);
}

TEST_CASE("sim: a slot that its first host cannot start is not pinned there") {
  auto world = with_data(716, kVolume, {});
  for (size_t i = 0; i < 3; ++i) world->host(i).engine().set_start_fault("exec format error");
  REQUIRE(world->create(0, "stored", 1).result);
  within(*world, 90s, "it runs", [&] { return hosts_of(*world, "stored") == std::set<size_t>{3}; });
  sound(*world);
}

}  // namespace kith::sim
