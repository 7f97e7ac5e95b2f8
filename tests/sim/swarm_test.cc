// What users of Swarm expect after a blackout, a lost label and a crash.

#include <set>

#include "scenario.h"

namespace kith::sim::swarm_test {
namespace {

std::vector<size_t> loads(const World& world) {
  std::vector<size_t> out;
  for (size_t i = 0; i < world.size(); ++i) out.push_back(world.host(i).engine().running().size());
  return out;
}

void boot(World& world, size_t host) {
  world.host(host).boot();
  world.start(host);
}

void set_labels(World& world, size_t host, std::map<std::string, std::string> labels) {
  UpdateNode update;
  update.node = world.host(host).id();
  update.expected_index = index_of(world.host(0).node().documents(), roster_key(update.node));
  update.labels = std::move(labels);
  REQUIRE(world.ask(0, update).result);
}

std::string radio(const std::string& stick, int replicas, const std::string& mounts = "",
                  const std::string& order = "stop-first") {
  return R"({"Name":"radio","TaskTemplate":{"ContainerSpec":{"Image":"radio","Mounts":[)" + mounts +
         R"(]},"Placement":{"Constraints":["node.labels.stick==)" + stick +
         R"("]}},"UpdateConfig":{"Order":")" + order + R"("},"Mode":{"Replicated":{"Replicas":)" +
         std::to_string(replicas) + "}}}";
}

/// Nine services of one replica, three on each host.
std::unique_ptr<World> nine(uint64_t seed) {
  auto world = settled(seed, 3);
  for (int i = 0; i < 9; ++i) REQUIRE(world->create(0, "app" + std::to_string(i), 1).result);
  within(*world, 10s, "all run", [&] { return world->running().size() == 9; });
  world->run_for(5s);
  return world;
}

std::set<NodeId> leaders(const World& world, size_t host) {
  std::set<NodeId> out;
  for (const NodeEntry& node : world.host(host).node().nodes(world.host(host).now()))
    if (node.leader) out.insert(node.view.id);
  return out;
}

}  // namespace

TEST_CASE("sim: what the first host took after a blackout is spread again, one task at a time") {
  for (const Duration gap : {Duration(0s), Duration(40s)}) {
    auto world = nine(70);
    for (size_t i = 0; i < 3; ++i) world->host(i).crash();
    boot(*world, 0);
    within(*world, 20s, "the first host runs all", [&] { return loads(*world)[0] == 9; });
    std::set<std::string> own;
    for (const TaskRecord& task : world->tasks_of(0))
      if (!task.provisional) own.insert(task.id);
    CHECK_FALSE(own.empty());
    boot(*world, 1);
    world->run_for(gap);
    boot(*world, 2);
    const size_t most = std::max<size_t>(own.size(), 3);
    within(*world, 60s, "they are spread", [&] {
      REQUIRE(world->running().size() == 9);
      size_t starting = 0;
      for (size_t i = 0; i < 3; ++i)
        for (const TaskRecord& task : world->tasks_of(i)) starting += task.moving && !healthy(task);
      REQUIRE(starting <= 1);
      const std::vector<size_t> now = loads(*world);
      return std::ranges::max(now) <= most && now[0] + now[1] + now[2] == 9;
    });
    for (const std::string& id : own)
      CHECK(std::ranges::count(world->tasks_of(0), id, &TaskRecord::id) == 1);
    sound(*world);
  }
}

TEST_CASE("sim: a single replica stays where a failover took it, also soon after a boot") {
  auto world = nine(71);
  world->host(0).crash();
  boot(*world, 0);
  world->run_for(20s);
  REQUIRE(loads(*world)[1] > 0);
  world->host(1).crash();
  within(*world, 30s, "the others run all", [&] { return world->running().size() == 9; });
  boot(*world, 1);
  world->run_for(30s);
  CHECK(loads(*world)[1] == 0);
  sound(*world);
}

TEST_CASE("sim: a task stops when its node loses the label that it needs, and says why it waits") {
  for (const std::string mounts : {"", R"({"Type":"volume","Source":"data","Target":"/data"})"}) {
    CAPTURE(mounts);
    auto world = settled(72, 2);
    set_labels(*world, 1, {{"stick", "zigbee"}});
    REQUIRE(world->ask(0, CreateService{radio("zigbee", 2, mounts)}).result);
    within(*world, 10s, "both run", [&] { return world->runs_exactly("radio", 2); });
    world->run_for(5s);
    set_labels(*world, 1, {});
    within(*world, 10s, "both stop", [&] { return world->running_count("radio") == 0; });
    world->run_for(5s);
    const auto waits = [](const TaskRecord& task) {
      return task.state == TaskState::kPending &&
             task.error.find("node.labels.stick==zigbee") != std::string::npos;
    };
    CHECK(std::ranges::count_if(world->host(0).node().tasks(), waits) == 2);
    set_labels(*world, 1, {{"stick", "zigbee"}});
    within(*world, 10s, "both run again", [&] { return world->runs_exactly("radio", 2); });
    sound(*world);
  }
}

TEST_CASE("sim: an update to a constraint that no host meets stops only its first batch") {
  for (const std::string order : {"stop-first", "start-first"}) {
    auto world = settled(73, 2);
    set_labels(*world, 1, {{"stick", "zigbee"}});
    REQUIRE(world->ask(0, CreateService{radio("zigbee", 3)}).result);
    within(*world, 10s, "all run", [&] { return world->runs_exactly("radio", 3); });
    auto update = world->edit_of(0, "radio", {}, {});
    std::get<UpdateService>(*update).spec_json = radio("zigbe", 3, "", order);
    REQUIRE(world->ask(0, std::move(*update)).result);
    world->run_for(15s);
    CHECK(world->running_count("radio") == (order == "stop-first" ? 2 : 3));
    CHECK(status_says(*world, 1, "does not meet its constraint node.labels.stick==zigbe."));
    sound(*world);
  }
}

TEST_CASE("sim: the earlier runs of a job keep their containers, also over an agent's restart") {
  auto world = settled(74, 1);
  const std::string spec =
      R"({"Name":"job","TaskTemplate":{"ContainerSpec":{"Image":"once"}},"Mode":{"ReplicatedJob":{}}})";
  REQUIRE(world->ask(0, CreateService{spec}).result);
  SimHost& host = world->host(0);
  for (size_t run = 0; run <= kMaxHistory; ++run) {
    world->run_for(8s);
    auto update = world->edit_of(0, "job", {}, {});
    std::get<UpdateService>(*update).spec_json = spec;
    REQUIRE(world->ask(0, std::move(*update)).result);
  }
  world->run_for(8s);
  const uint64_t starts = host.engine().starts();
  host.crash();
  boot(*world, 0);
  world->run_for(15s);
  CHECK(host.engine().starts() == starts);
  CHECK(host.engine().containers().size() == kMaxHistory);
  for (const auto& [id, container] : host.engine().containers())
    CHECK(host.node().task(id).value().state == TaskState::kComplete);
  sound(*world);
}

TEST_CASE("sim: hosts that reach each other show one leader, which a new host does not displace") {
  auto world = settled(75, 3);
  const std::set<NodeId> first = leaders(*world, 0);
  REQUIRE(first.size() == 1);
  world->start(world->add_host());
  within(*world, 20s, "it has joined", [&] { return world->converged(); });
  for (size_t i = 0; i < 4; ++i) CHECK(leaders(*world, i) == first);
  world->host(*world->index_of(*first.begin())).crash();
  within(*world, 30s, "it is found dead", [&] { return world->views_agree(); });
  world->run_for(1s);
  const std::set<NodeId> next = leaders(*world, world->live().front());
  CHECK(next != first);
  for (const size_t i : world->live()) CHECK(leaders(*world, i) == next);
}

TEST_CASE("sim: a query about one service answers as the whole list does, and with no other") {
  auto world = nine(76);
  const Node& node = world->host(0).node();
  for (const ServiceEntry& service : node.services()) {
    const std::string& id = service.doc.id;
    for (const std::string& key : {service.doc.name, id, id.substr(0, 10)}) {
      const std::vector<ServiceEntry> found = node.services_matching(key);
      REQUIRE(found.size() == 1);
      CHECK(found[0].doc.id == id);
    }
    const std::vector<TaskRecord> tasks = node.history(service.doc.name);
    std::vector<TaskRecord> listed = node.history();
    std::erase_if(listed, [&](const TaskRecord& task) { return task.service_id != id; });
    REQUIRE_FALSE(listed.empty());
    CHECK(std::ranges::equal(tasks, listed, {}, &TaskRecord::id, &TaskRecord::id));
  }
  CHECK(node.services_matching("").size() == 9);
  const std::string old_id = node.services_matching("app0").at(0).doc.id;
  REQUIRE(world->remove(0, "app0").result);
  REQUIRE(world->create(0, "app0", 1).result);
  CHECK(node.services_matching(old_id).empty());
  CHECK(node.services_matching(node.services_matching("app0").at(0).doc.id).size() == 1);
}

}  // namespace kith::sim::swarm_test
