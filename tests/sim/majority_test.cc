#include "scenario.h"

namespace kith::sim {
namespace {

/// As tests/models has it: a connected majority has it back within twice the lease and some tries.
constexpr Duration kBack = 50s;
/// Where only the host that had it is amiss: the lease it may still have, a try, and a start.
constexpr Duration kPromised = 30s;

std::string majority_spec(const std::string& name) {
  return R"({"Name":")" + name +
         R"(","Labels":{"io.kith.failover":"majority"},"TaskTemplate":{"ContainerSpec":{"Image":"db"}},)"
         R"("Mode":{"Replicated":{"Replicas":1}}})";
}

size_t holder(const World& world) {
  const auto running = world.running();
  const auto at = running.find(SlotKey{"db", 1, {}});
  return at == running.end() ? world.size() : at->second.front();
}

std::unique_ptr<World> with_db(uint64_t seed, size_t hosts) {
  auto world = settled(seed, hosts);
  world->run_for(20s);  // no voter has just started
  REQUIRE(world->ask(0, CreateService{majority_spec("db")}).result);
  within(*world, 15s, "db runs", [&] { return world->runs_exactly("db", 1); });
  return world;
}

VotersDoc voters_in(const World& world) {
  for (const Document* document : world.host(0).node().documents().list(kVotersPrefix))
    if (const auto doc = voters_from(document->key, document->body)) return *doc;
  return {};
}

/// The keys of all groups of voters that any host knows of.
std::set<std::string> groups_in(const World& world) {
  std::set<std::string> out;
  for (size_t i = 0; i < world.size(); ++i)
    for (const Document* document : world.host(i).node().documents().list(kVotersPrefix))
      out.insert(document->key);
  return out;
}

/// The host that runs db, and three of its five voters.
std::set<size_t> holder_and_majority(const World& world) {
  std::set<size_t> side = {holder(world)};
  for (size_t i = 0; i < 3; ++i) side.insert(*world.index_of(voters_in(world).voters.at(i)));
  return side;
}

}  // namespace

TEST_CASE("sim: a majority service moves once its host is cut off, and never runs twice") {
  auto world = with_db(901, 5);
  for (int i = 0; i < 4; ++i) {
    const size_t first = holder(*world);
    world->net().partition({first}, world->size());
    within(*world, kBack, "it runs on the other side", [&] {
      const size_t now = holder(*world);
      return now != first && now < world->size() && world->running_count("db") == 1;
    });
    world->net().heal_all();
    world->run_for(10s);
    CHECK(world->running_count("db") == 1);
  }
  sound(*world);
}

TEST_CASE("sim: a majority service ends in time when its agent is frozen or dead") {
  auto world = with_db(902, 5);
  const size_t first = holder(*world);
  world->host(first).freeze();
  within(*world, kBack, "another has it",
         [&] { return holder(*world) != first && world->running_count("db") == 1; });
  world->host(first).thaw();
  world->run_for(5s);
  const size_t second = holder(*world);
  world->host(second).kill_agent();
  within(*world, kBack, "another has it",
         [&] { return holder(*world) != second && world->running_count("db") == 1; });
  sound(*world);
}

TEST_CASE("sim: a majority service is back within 30 s, whatever became of its host") {
  const std::vector<std::function<void(World&, size_t)>> faults = {
      [](World& world, size_t host) { world.host(host).kill_agent(); },
      [](World& world, size_t host) { world.host(host).freeze(); },
      [](World& world, size_t host) { world.host(host).crash(); },
      [](World& world, size_t host) { world.net().partition({host}, world.size()); },
  };
  Duration longest{};
  for (uint64_t seed = 910; seed < 922; ++seed) {
    auto world = with_db(seed, seed % 2 == 0 ? 3 : 5);
    world->run_for(std::chrono::milliseconds(seed % 7 * 300));  // between two renewals
    const size_t first = holder(*world);
    faults[seed % faults.size()](*world, first);
    longest = std::max(longest, within(*world, kPromised, "another has it", [&] {
                         return holder(*world) != first && world->running_count("db") == 1;
                       }));
    sound(*world);
  }
  MESSAGE("back after at most " << in_seconds(longest) << " s");
}

TEST_CASE("sim: an engine that wakes late starts nothing that its host holds no more") {
  bool agent_dies = false;
  SUBCASE("its agent takes it for lost") {}
  SUBCASE("its agent is dead, and the guard alone is left") {
    agent_dies = true;
  }
  for (uint64_t seed = 930; seed < 934; ++seed) {
    auto world = with_db(seed, 5);
    const size_t first = holder(*world);
    for (size_t i = 0; i < world->size(); ++i) world->host(i).engine().pace().start_least = 2s;
    world->net().partition({first}, world->size());
    size_t slow = world->size();
    within(*world, kPromised, "another was asked to start it", [&] {
      for (size_t i = 0; i < world->size(); ++i)
        for (const auto& [id, container] : world->host(i).engine().containers())
          if (i != first && container.created && container.info.status == ContainerStatus::kCreated)
            slow = i;
      return slow < world->size();
    });
    if (slow == world->size()) continue;
    world->host(slow).engine().freeze();
    if (agent_dies) world->host(slow).kill_agent();
    within(*world, 18s + kBack, "a third has it", [&] {
      return holder(*world) != first && holder(*world) != slow && world->running_count("db") == 1;
    });
    const size_t third = holder(*world);
    const uint64_t starts = world->host(slow).engine().starts();
    world->host(slow).engine().thaw();
    world->run_for(30s);
    CHECK(holder(*world) == third);
    CHECK(world->host(slow).engine().starts() == starts);
    sound(*world);
  }
}

TEST_CASE("sim: a start that ended with its engine does not come about when the agent dies") {
  for (uint64_t seed = 940; seed < 946; ++seed) {
    auto world = with_db(seed, 4);
    SimHost& host = world->host(holder(*world));
    FakeEngine& engine = host.engine();
    engine.pace().start_least = 2s;
    engine.exit(engine.running().at(0)->task_id, 1);
    within(*world, 5s, "the next is being started", [&] {
      return std::ranges::any_of(engine.containers(), [](const auto& one) {
        return one.second.created && one.second.info.status == ContainerStatus::kCreated;
      });
    });
    engine.stop_engine();
    within(*world, kPromised, "another has it", [&] { return world->running_count("db") == 1; });
    host.kill_agent();
    CHECK(engine.running().empty());
    sound(*world);
  }
}

TEST_CASE("sim: an agent that is back within seconds keeps its majority service running") {
  auto world = with_db(903, 3);
  const size_t first = holder(*world);
  const uint64_t starts = world->host(first).engine().starts();
  world->host(first).kill_agent();
  world->run_for(1s);
  world->start(first);
  world->run_for(40s);
  CHECK(holder(*world) == first);
  CHECK(world->host(first).engine().starts() == starts);
  sound(*world);
}

TEST_CASE("sim: no half runs a majority service, and it is back when they meet") {
  auto world = with_db(904, 4);
  world->net().partition({0, 1}, 4);
  // Three vote: one half has a majority of them, unless one more is lost.
  const size_t last = holder(*world);
  world->host(last).crash();
  world->run_for(60s);
  const size_t copies = world->running_count("db");
  CHECK(copies <= 1);
  world->calm();
  within(*world, kBack, "db runs again", [&] { return world->runs_exactly("db", 1); });
  sound(*world);
}

TEST_CASE("sim: a drained host gives a majority service away, first stop, then start") {
  auto world = with_db(905, 3);
  const size_t first = holder(*world);
  const NodeId id = world->host(first).id();
  const auto& docs = world->host(0).node().documents();
  REQUIRE(world->ask(0, UpdateNode{id, index_of(docs, roster_key(id)), Availability::kDrain, {}})
              .result);
  within(*world, 20s, "it runs elsewhere",
         [&] { return holder(*world) != first && world->running_count("db") == 1; });
  sound(*world);
}

TEST_CASE("sim: a majority service is refused where nobody could outvote anybody") {
  auto world = settled(906, 2);
  const Answer answer = world->ask(0, CreateService{majority_spec("db")});
  REQUIRE(answer.error);
  CHECK(answer.error->message.find("witness") != std::string::npos);
}

TEST_CASE("sim: a majority service that is made anew beyond a cut waits for the same voters") {
  auto world = with_db(908, 9);
  const std::set<size_t> side = holder_and_majority(*world);
  size_t other = 0;
  while (side.contains(other)) ++other;
  const auto make_anew = [&] {
    REQUIRE(world->remove(other, "db").result);
    REQUIRE(world->ask(other, CreateService{majority_spec("db")}).result);
  };
  world->net().partition(side, world->size());
  world->run_for(15s);
  make_anew();
  world->run_for(kBack);
  CHECK(world->runs_exactly("db", 1));
  CHECK(side.contains(holder(*world)));

  for (const size_t gone : side) {
    world->host(gone).crash();
    REQUIRE(world->ask(other, RemoveNode{world->host(gone).id()}).result);
  }
  make_anew();
  within(*world, kBack, "once they are removed others vote",
         [&] { return world->runs_exactly("db", 1); });

  const auto group = [&] {
    return world->host(other).node().catalog().services().at("db")->voters;
  };
  const uint64_t second = group();
  world->calm();
  within(*world, kBack, "the first voters stay out", [&] { return world->converged(); });
  make_anew();
  CHECK(group() == second);
  sound(*world);
}

TEST_CASE("sim: two hosts that make the first majority services at once make one group of voters") {
  auto world = settled(909, 5);
  (void)world->edit(0, CreateService{majority_spec("db")});
  (void)world->edit(1, CreateService{majority_spec("db")});
  within(*world, kBack, "db runs", [&] { return world->runs_exactly("db", 1); });
  CHECK(world->host(2).node().documents().list(kVotersPrefix).size() == 1);
  sound(*world);
}

// Seed 538155641.
TEST_CASE("sim: a host that does not know yet that it is cut off founds no voters") {
  auto world = settled(950, 11);
  world->run_for(20s);
  // Those that it would choose are with it.
  std::map<NodeId, size_t> by_id;
  for (size_t i = 0; i < world->size(); ++i) by_id[world->host(i).id()] = i;
  std::set<size_t> few;
  for (auto at = by_id.begin(); few.size() < 5; ++at) few.insert(at->second);
  world->net().partition(few, world->size());
  const auto refused = world->edit(*few.begin(), CreateService{majority_spec("db")});
  within(*world, 15s, "it is answered", [&] { return refused->done; });
  CHECK(refused->error.value_or(Error{}).message.find("hosts have to agree") != std::string::npos);
  world->run_for(20s);
  const size_t many = by_id.rbegin()->second;
  REQUIRE(world->ask(many, CreateService{majority_spec("db")}).result);
  world->run_for(kBack);
  CHECK(world->runs_exactly("db", 1));
  world->calm();
  within(*world, kBack, "all know the same", [&] { return world->converged(); });
  CHECK(groups_in(*world).size() == 1);
  sound(*world);
}

TEST_CASE("sim: one group of voters is founded, however cuts and crashes fall into it") {
  size_t founded = 0;
  const uint64_t seeds = 60;
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    auto world = settled(seed, 7);
    Rng rng(seed);
    for (int cut = 0; cut < 2; ++cut) {
      std::set<size_t> side;
      for (size_t i = 0; i < world->size(); ++i)
        if (rng.chance(1, 2)) side.insert(i);
      world->net().heal_all();
      world->net().partition(side, world->size());
      for (int tries = 0; tries < 2; ++tries) {
        const size_t founder = rng.below(world->size());
        (void)world->edit(founder, CreateService{majority_spec("db")});
        world->run_for(std::chrono::microseconds(rng.below(60'000)));
        const size_t crashes = rng.chance(1, 2) ? founder : rng.below(world->size());
        world->host(crashes).crash();
        world->host(crashes).boot();
        world->start(crashes);
        world->run_for(8s);
      }
    }
    CHECK(groups_in(*world).size() <= 1);
    founded += groups_in(*world).size();
    world->calm();
    within(*world, kBack, "all know the same", [&] { return world->converged(); });
    (void)world->edit(0, CreateService{majority_spec("db")});
    within(*world, kBack, "db runs", [&] { return world->runs_exactly("db", 1); });
    CHECK(groups_in(*world).size() == 1);
    sound(*world);
  }
  MESSAGE(founded << " of " << seeds << " were founded among the faults");
  CHECK(founded > 0);
}

TEST_CASE("sim: the first majority service is refused with the reason where the disk is full") {
  auto world = settled(951, 3);
  world->host(0).disk().set_full(true);
  const Error error = world->ask(0, CreateService{majority_spec("db")}).error.value_or(Error{});
  CHECK_MESSAGE(error.message.find("full") != std::string::npos, error.message);
  REQUIRE(world->ask(1, CreateService{majority_spec("db")}).result);
  within(*world, kBack, "db runs", [&] { return world->runs_exactly("db", 1); });
  sound(*world);
}

TEST_CASE("sim: hosts whose disks take a second and more for each write agree on voters") {
  auto world = settled(952, 3);
  for (size_t i = 0; i < world->size(); ++i) world->host(i).disk().set_pace(1500ms, 100ms);
  const auto answer = world->edit(0, CreateService{majority_spec("db")});
  within(*world, 15s, "it is answered", [&] { return answer->done; });
  CHECK(answer->result);
  sound(*world);
}

TEST_CASE("sim: a majority service of another cluster's backup gets voters of this one") {
  const auto backup =
      std::make_shared<const Backup>(with_db(940, 3)->host(0).node().backup().contents());
  auto world = settled(941, 3);
  CHECK(world->ask(0, RestoreDocuments{backup, false, true}).result);
  REQUIRE(world->ask(0, RestoreDocuments{backup}).result);
  within(*world, kBack, "db runs", [&] { return world->runs_exactly("db", 1); });
  sound(*world);
}

TEST_CASE("sim: a voter that is removed is replaced") {
  size_t hosts = 0;
  size_t votes = 0;
  SUBCASE("of three") {
    hosts = 4;
    votes = 3;
  }
  SUBCASE("of five") {
    hosts = 7;
    votes = 5;
  }
  auto world = with_db(907, hosts);
  const VotersDoc before = voters_in(*world);
  REQUIRE(before.voters.size() == votes);
  size_t gone = 1;
  while (std::ranges::find(before.voters, world->host(gone).id()) == before.voters.end()) ++gone;
  world->host(gone).crash();
  within(*world, 20s, "it is removed",
         [&] { return world->ask(0, RemoveNode{world->host(gone).id()}).result.has_value(); });
  within(*world, 150s, "another votes in its stead", [&] {
    const VotersDoc now = voters_in(*world);
    return now.voters.size() == votes &&
           std::ranges::find(now.voters, world->host(gone).id()) == now.voters.end();
  });
  within(*world, kBack, "db runs", [&] { return world->runs_exactly("db", 1); });
  sound(*world);
}

TEST_CASE("sim: new constraints move the copies of a majority service one at a time") {
  auto world = settled(909, 4);
  world->run_for(20s);
  const auto spec = [](const std::string& constraint) {
    return R"({"Name":"db","Labels":{"io.kith.failover":"majority"},"Mode":{"Replicated":{"Replicas":3}},)"
           R"("TaskTemplate":{"ContainerSpec":{"Image":"db"},"Placement":{"Constraints":[")" +
           constraint + R"("]}}})";
  };
  REQUIRE(world->ask(0, CreateService{spec("node.hostname!=n4")}).result);
  within(*world, 15s, "db runs", [&] { return world->runs_exactly("db", 3); });
  const auto constrain = [&](const std::string& constraint) {
    auto update = world->edit_of(0, "db", {}, {});
    std::get<UpdateService>(*update).spec_json = spec(constraint);
    REQUIRE(world->ask(0, *update).result);
  };
  FakeEngine& last = world->host(3).engine();
  SUBCASE("they come up") {}
  SUBCASE("the first does not, for a while") {
    last.set_start_fault("no space left on device");
    world->at(30s, [&] { last.set_start_fault({}); });
  }
  SUBCASE("the last slot was sent away a moment before") {
    for (size_t i = 0; i < world->size(); ++i) world->host(i).engine().pace().start_least = 5s;
    constrain("node.hostname!=" + world->host(world->running().at({"db", 3, {}}).at(0)).name());
    world->run_for(1s);
  }
  constrain("node.hostname==n4");
  size_t fewest = 3;
  within(*world, 120s, "all have moved", [&] {
    fewest = std::min(fewest, world->running_count("db"));
    return last.running().size() == 3;
  });
  CHECK(fewest == 2);
  sound(*world);
}

}  // namespace kith::sim
