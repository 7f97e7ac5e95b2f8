#include "node/store/liveness.h"
#include "scenario.h"

namespace kith::sim {
namespace {

const std::set<size_t> kTwo{0, 1};

bool same_everywhere(const World& world, const std::string& service) {
  std::optional<DocVersion> first;
  for (size_t i = 0; i < world.size(); ++i) {
    const Document* doc = world.host(i).node().documents().find(service_key(service));
    if (doc == nullptr) return false;
    if (first && *first != doc->version) return false;
    first = doc->version;
  }
  return true;
}

size_t conflicts(const World& world) {
  size_t most = 0;
  for (size_t i = 0; i < world.size(); ++i)
    most = std::max(most, world.host(i).node().conflicts().size());
  return most;
}

/// Who hears of a member asks `nodes` and `tasks`, and is not told again.
class HearsWhatIs final : public Checker {
 public:
  explicit HearsWhatIs(const World& world) : Checker("events"), heard_(world.said().size()) {}

  void stepped(World& world, size_t host) override {
    for (; heard_ < world.said().size(); ++heard_) {
      const World::Said& said = world.said()[heard_];
      if (said.host != host || said.event.type != "node") continue;
      const Node& node = world.host(host).node();
      for (const NodeEntry& entry : node.nodes(world.host(host).now())) {
        if (entry.view.id.docker_id() != said.event.id) continue;
        const auto is = liveness_of(node.membership().find(entry.view.id), node.self());
        expect(world, "nodes", entry.view.liveness == is,
               [&] { return "told too early: " + said.event.text; });
        if (said.event.action != "return") continue;
        expect(world, "tasks",
               std::ranges::count(node.tasks(), entry.view.id, &TaskRecord::node) > 0,
               [&] { return "told before its tasks are there: " + said.event.text; });
      }
    }
  }

 private:
  size_t heard_;
};

/// A cluster with one replica, which nothing but a fault moves.
struct OneReplica {
  OneReplica(uint64_t seed, size_t hosts) : world(settled(seed, hosts)) {
    REQUIRE(world->create(0, "redis", 1).result);
    world->run_for(10s);
    home = host();
    task = task_on(home);
  }
  [[nodiscard]] size_t host() const { return world->running().begin()->second.front(); }
  [[nodiscard]] std::string task_on(size_t i) const {
    const auto running = world->host(i).engine().running();
    return running.empty() ? "" : running.front()->task_id;
  }
  void isolate_all() const {
    for (size_t i = 0; i < world->size(); ++i) world->net().isolate(i, world->size());
  }
  void heal_after(Duration time) const {
    world->run_for(time);
    within(*world, 30s, "a duplicate runs", [&] { return world->running_count("redis") > 1; });
    world->net().heal_all();
    within(*world, 30s, "one stays",
           [&] { return world->converged() && world->runs_exactly("redis", 1); });
    world->run_for(5s);
    sound(*world);
  }

  std::unique_ptr<World> world;
  size_t home = 0;
  std::string task;
};

}  // namespace

TEST_CASE("sim: who hears that a node is back finds it and its tasks there") {
  auto world = settled(220, 5);
  REQUIRE(world->create(0, "web", 5).result);
  within(*world, 10s, "each runs", [&] { return world->runs_exactly("web", 5); });
  world->watch(std::make_unique<HearsWhatIs>(*world));
  for (int i = 0; i < 5; ++i) {
    world->net().isolate(4, 5);
    world->run_for(15s);
    world->net().heal_all();
    world->run_for(15s);
  }
  CHECK(world->checkers().back()->judged().at("tasks") >= 40);  // 4 find it, it finds 4, 5 times
  sound(*world);
}

TEST_CASE("sim: both halves create, scale and remove: all of it holds after the heal") {
  for (const Duration apart : {Duration(3s), Duration(60s)}) {
    for (uint64_t seed = 200; seed < 203; ++seed) {
      auto world = settled(seed, 5);
      for (const char* name : {"a", "b", "c", "d"}) REQUIRE(world->create(0, name, 4).result);
      world->run_for(10s);
      world->net().partition(kTwo, 5);
      world->run_for(apart);
      REQUIRE(world->create(0, "left", 3).result);
      REQUIRE(world->create(4, "right", 3).result);
      REQUIRE(world->scale(1, "a", 7).result);
      REQUIRE(world->scale(3, "b", 2).result);
      REQUIRE(world->remove(0, "c").result);
      REQUIRE(world->remove(2, "d").result);
      world->run_for(apart);
      world->net().heal_all();
      within(*world, 8s, "documents agree", [&] { return world->converged(); });
      within(*world, 15s, "each slot once", [&] {
        return world->runs_exactly("left", 3) && world->runs_exactly("right", 3) &&
               world->runs_exactly("a", 7) && world->runs_exactly("b", 2) &&
               world->running_count("c") == 0 && world->running_count("d") == 0;
      });
      world->calm();
      world->run_for(90s);
      sound(*world);
    }
  }
}

TEST_CASE("sim: both halves create one name: one winner, one conflict, its slots run once") {
  auto world = settled(210, 5);
  world->net().partition(kTwo, 5);
  world->run_for(5s);
  REQUIRE(world->create(0, "web", 3, "nginx:left").result);
  world->run_for(1s);
  REQUIRE(world->create(3, "web", 4, "nginx:right").result);
  world->run_for(10s);
  world->net().heal_all();
  within(*world, 8s, "one winner", [&] { return same_everywhere(*world, "web"); });
  CHECK(conflicts(*world) == 1);
  world->calm();
  world->run_for(120s);
  const uint32_t wanted = world->host(0).node().catalog().services().at("web")->spec.replicas;
  INFO(world->story(20));
  CHECK(wanted == 4);
  CHECK(world->runs_exactly("web", wanted));
  sound(*world);
}

TEST_CASE("sim: both halves change one image: every copy runs the winner's") {
  for (uint64_t seed = 211; seed < 215; ++seed) {
    auto world = settled(seed, 5);
    REQUIRE(world->create(0, "web", 5).result);
    world->run_for(10s);
    world->net().partition(kTwo, 5);
    world->run_for(5s);
    REQUIRE(world->set_image(0, "web", "nginx:left").result);
    world->run_for(1s);
    REQUIRE(world->set_image(3, "web", "nginx:right").result);
    world->run_for(40s);
    world->net().heal_all();
    within(*world, 8s, "one winner", [&] { return same_everywhere(*world, "web"); });
    CHECK(conflicts(*world) == 1);
    world->calm();
    world->run_for(150s);
    CHECK(world->runs_exactly("web", 5));
    sound(*world);
  }
}

TEST_CASE("sim: an idle host that drops off the network replaces no task") {
  for (const size_t hosts : {2U, 3U, 5U}) {
    const OneReplica redis(230 + hosts, hosts);
    for (size_t round = 0; round < 3; ++round) {
      redis.world->net().isolate((redis.home + 1 + round % (hosts - 1)) % hosts, hosts);
      redis.heal_after(12s);
      CHECK(redis.task_on(redis.home) == redis.task);
    }
  }
}

TEST_CASE("sim: a reboot of the switch replaces no task") {
  for (uint64_t seed = 240; seed < 248; ++seed) {
    const OneReplica redis(seed, 2 + seed % 4);
    for (const Duration outage : {12s, 60s}) {
      redis.isolate_all();
      redis.heal_after(outage);
      INFO("seed ", seed, "\n", redis.world->story());
      REQUIRE(redis.task_on(redis.home) == redis.task);
    }
  }
}

TEST_CASE("sim: on a tie the slot stays on its host, whatever else happens meanwhile") {
  const OneReplica redis(250, 2);
  World& world = *redis.world;
  world.host(1 - redis.home).clocks().wall_offset_ms = -50'000;
  redis.isolate_all();
  world.run_for(15s);
  SUBCASE("its container restarts") {
    world.host(redis.home).engine().exit(redis.task, 1);
  }
  SUBCASE("the duplicate restarts") {
    world.host(1 - redis.home).engine().exit(redis.task_on(1 - redis.home), 1);
  }
  SUBCASE("its agent restarts") {
    world.host(redis.home).kill_agent();
    world.start(redis.home);
  }
  redis.heal_after(15s);
  CHECK(redis.host() == redis.home);
}

TEST_CASE("sim: the replacement on the larger side stays") {
  const OneReplica redis(251, 3);
  redis.world->net().isolate(redis.home, 3);
  for (int i = 0; i < 3; ++i) {  // each restart raises the term on the smaller side
    redis.world->host(redis.home).engine().exit(redis.task_on(redis.home), 1);
    redis.world->run_for(10s);
  }
  redis.heal_after(10s);
  CHECK(redis.host() != redis.home);
}

TEST_CASE("sim: a conflict names what its overwritten service uses and the cluster lacks") {
  auto world = settled(7600, 2);
  const auto create = [&](size_t host, const std::string& name, const std::string& container,
                          const std::string& task = "") {
    const std::string spec = R"({"Name":")" + name +
                             R"(","TaskTemplate":{"ContainerSpec":{"Image":"i)" +
                             std::to_string(host) + '"' + container + "}" + task +
                             R"(},"Mode":{"Replicated":{"Replicas":0}}})";
    REQUIRE(world->ask(host, CreateService{spec}).result);
  };
  const auto uses = [](const std::string& kind, const std::string& name, const Answer& made) {
    REQUIRE(made.result);
    return R"(,")" + kind + R"(s":[{")" + kind + R"(ID":")" + *made.result + R"(",")" + kind +
           R"(Name":")" + name + R"(","File":{"Name":"f"}}])";
  };
  const Answer shared = world->ask(0, CreateData{DataKind::kSecret, "shared", {}, "eA=="});
  const Answer page = world->ask(0, CreateData{DataKind::kConfig, "page", {}, "eA=="});
  NewNetwork asked;
  asked.name = "back";
  const Answer network = world->ask(0, CreateNetwork{asked});
  REQUIRE(network.result);
  world->run_for(2s);
  world->net().partition({0}, 2);
  for (const size_t host : {0, 1}) {
    world->run_for(10s);
    const Answer word = world->ask(host, CreateData{DataKind::kSecret, "word", {}, "eA=="});
    create(host, "intact", uses("Secret", "shared", shared));
    create(host, "secretive", uses("Secret", "word", word));
    create(host, "configured", host == 0 ? uses("Config", "page", page) : "");
    create(host, "attached", "",
           host == 0 ? R"(,"Networks":[{"Target":")" + *network.result + R"("}])" : "");
  }
  world->net().heal_all();
  within(*world, 60s, "in sync", [&] { return world->converged(); });
  REQUIRE(world->ask(0, RemoveData{DataKind::kConfig, *page.result}).result);
  REQUIRE(world->ask(0, RemoveNetwork{*network.result}).result);

  std::map<std::string, std::string> needs;
  for (const ConflictEntry& conflict : world->host(0).node().conflicts())
    if (const auto& gone = conflict.needs)
      needs[conflict.key] = gone->kind + " " + gone->name + (gone->replaced ? ", replaced" : "");
  CHECK(needs ==
        std::map<std::string, std::string>{{"service/attached", "network " + *network.result},
                                           {"service/configured", "config page"},
                                           {"service/secretive", "secret word, replaced"}});
}

}  // namespace kith::sim
