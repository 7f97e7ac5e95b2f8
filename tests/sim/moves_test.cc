// When running tasks move, and what is said of it: docs/design/placement.md.

#include "base/json.h"
#include "copied.h"

namespace kith::sim::moves_test {
namespace {

std::string labelled(const std::string& spec, const Json& labels, const Json& task = {}) {
  Json out = Json::parse(spec);
  for (const auto& [key, value] : labels.items()) out["Labels"][key] = value;
  for (const auto& [key, value] : task.items()) out["TaskTemplate"][key] = value;
  return dump(out);
}

void create(World& world, const std::string& name, uint32_t replicas, const Json& labels = {},
            const Json& task = {}) {
  const std::string spec = labelled(World::spec(name, replicas, "nginx"), labels, task);
  REQUIRE(world.ask(0, CreateService{spec}).result);
  within(world, 10s, name + " runs", [&] { return world.runs_exactly(name, replicas); });
}

Json only_on(const std::string& host) {
  return {{"Placement", {{"Constraints", Json::array({"node.hostname==" + host})}}}};
}

size_t host_of(const World& world, const std::string& name) {
  return world.running().at({name, 1, {}}).back();
}

bool runs_on(const World& world, const std::string& name, size_t host) {
  return world.running()[{name, 1, {}}] == std::vector{host};
}

void reboot(World& world, size_t host) {
  world.host(host).boot();
  world.start(host);
}

/// As that host has told them.
std::vector<std::string> moves_told(const World& world, size_t host) {
  std::vector<std::string> out;
  for (const World::Said& said : world.said())
    if (said.host == host && said.event.type == "task" && said.event.action == "move")
      out.push_back(said.event.text);
  return out;
}

Explanation explained(const World& world, size_t host, const std::string& name) {
  return *world.host(host).node().explain({name, 1, {}});
}

}  // namespace

TEST_CASE("sim: other services, and a restart of an agent, move no running task") {
  const auto world = settled(9201, 3);
  create(*world, "everywhere", 3);
  create(*world, "chat", 2);
  const std::string busy = world->host(host_of(*world, "chat")).name();
  for (const char* name : {"zigbee", "mqtt", "backup"}) create(*world, name, 1, {}, only_on(busy));
  world->run_for(30s);
  for (size_t host = 0; host < 3; ++host) {
    world->host(host).kill_agent();
    world->start(host);
    world->run_for(15s);
  }
  CHECK(moves_told(*world, 0).empty());
  CHECK_FALSE(world->host(0).node().planned_moves().empty());
  sound(*world);
}

TEST_CASE("sim: the room that a removed service leaves moves no running task") {
  const auto world = settled(9202, 2);
  const auto reserving = [](int64_t gib) {
    return Json{{"Reservations", {{"MemoryBytes", gib << 30}}}};
  };
  Json large = only_on("n2");
  large["Resources"] = reserving(8);
  create(*world, "large", 1, {}, large);
  create(*world, "web", 2, {}, {{"Resources", reserving(1)}});
  REQUIRE(world->remove(0, "large").result);
  world->run_for(30s);
  CHECK(moves_told(*world, 0).empty());
  world->host(1).crash();
  reboot(*world, 1);
  within(*world, 30s, "web spreads", [&] { return world->host(1).engine().running().size() == 1; });
  sound(*world);
}

TEST_CASE("sim: a host that returns takes its share, after a power cut and after a partition") {
  for (const bool partition : {false, true}) {
    CAPTURE(partition);
    const auto world = settled(9203, 3);
    for (const char* name : {"a", "b", "c"}) create(*world, name, 2);
    REQUIRE(world->host(2).engine().running().size() == 2);
    if (partition)
      world->net().partition({2}, 3);
    else
      world->host(2).crash();
    world->run_for(30s);
    if (partition)
      world->net().rejoin({2}, 3);
    else
      reboot(*world, 2);
    world->run_for(40s);
    for (size_t host = 0; host < 3; ++host) CHECK(world->host(host).engine().running().size() == 2);
    const std::vector<std::string> told = moves_told(*world, 0);
    const auto because = [&](const char* words) {
      return std::ranges::count_if(told, [&](const auto& text) { return text.ends_with(words); });
    };
    CHECK(because("n3 or its Docker was down") == 2);
    CHECK(because("or its Docker was down") == 2);
    CHECK(because("n3 had joined or returned, and had fewer tasks than its share") == 2);
    sound(*world);
  }
}

TEST_CASE("sim: a move is one event, and its reason outlives the task and the agent") {
  const auto world = settled(9204, 3);
  create(*world, "web", 1, {{kPreferLabel, "node.hostname!=n1"}});
  const size_t from = host_of(*world, "web");
  const size_t to = 3 - from;
  CHECK(explained(*world, 0, "web").last_move.empty());
  people::set_availability(*world, 0, from, Availability::kDrain);
  within(*world, 10s, "it moves", [&] { return runs_on(*world, "web", to); });
  world->host(to).engine().exit(world->host(to).engine().running().front()->task_id, 1);
  world->run_for(10s);
  world->host(to).kill_agent();
  world->start(to);
  world->run_for(10s);
  const std::string name = world->host(from).name();
  const std::string words = "from " + name + " to " + world->host(to).name() + ", because " + name +
                            " was drained or shut down";
  CHECK(moves_told(*world, 0) == std::vector{"web.1 moves " + words});
  CHECK(explained(*world, 0, "web").last_move.ends_with(words));
  sound(*world);
}

TEST_CASE("sim: a preferred host that flaps gets its task back ever later") {
  for (const char* policy : {"eager", "majority"}) {
    CAPTURE(policy);
    const auto world = settled(9205, 3);
    world->run_for(25s);
    create(*world, "web", 1, {{kPreferLabel, "node.hostname==n3"}, {"io.kith.failover", policy}});
    REQUIRE(runs_on(*world, "web", 2));
    const auto flap = [&](Duration up) {
      world->host(2).crash();
      world->run_for(40s);
      reboot(*world, 2);
      return world->run_until([&] { return runs_on(*world, "web", 2); }, up);
    };
    for (int round = 0; round < 3; ++round) CHECK_FALSE(flap(45s));
    CHECK(explained(*world, 0, "web").unmet_wishes.at(0).ends_with("1 minute without a break"));
    CHECK(flap(80s));
    for (int round = 0; round < 2; ++round) CHECK_FALSE(flap(100s));
    within(*world, 60s, "it returns", [&] { return runs_on(*world, "web", 2); });
    CHECK(moves_told(*world, 0).size() == 4);
    CHECK(moves_told(*world, 0).back().ends_with("because io.kith.prefer asks for n3"));
    CHECK(explained(*world, 0, "web").unmet_wishes.empty());
    sound(*world);
  }
}

TEST_CASE("sim: a task that keeps failing on its preferred host runs elsewhere, and says why") {
  const auto world = settled(9210, 3);
  create(*world, "web", 1, {{kPreferLabel, "node.hostname==n3"}});
  const auto crash_on = [&](size_t host, Duration time) {
    for (; time > 0s; time -= 2s) {
      FakeEngine& engine = world->host(host).engine();
      if (!engine.running().empty()) engine.exit(engine.running().front()->task_id, 5);
      world->run_for(2s);
    }
  };
  crash_on(2, 120s);
  const size_t next = host_of(*world, "web");
  CHECK(next != 2);
  CHECK(
      explained(*world, 0, "web").unmet_wishes.at(0).find("n3 (refused: task: non-zero exit (5)") !=
      std::string::npos);
  crash_on(next, 20s);
  CHECK(moves_told(*world, 0).size() == 1);
  sound(*world);
}

TEST_CASE("sim: services with new volumes are apart, however soon one follows the other") {
  const auto world = settled(9211, 2);
  for (int round = 0; round < 12; ++round) {
    const std::string one = "a" + std::to_string(round);
    const std::string other = "b" + std::to_string(round);
    for (const std::string& name : {one, other}) {
      Json spec = Json::parse(World::spec(name, 1, "nginx"));
      spec["Labels"][kApartLabel] = other;
      spec["TaskTemplate"]["ContainerSpec"]["Mounts"].push_back(
          {{"Type", "volume"}, {"Source", name}, {"Target", "/data"}});
      REQUIRE(world->ask(0, CreateService{dump(spec)}).result);
    }
    within(*world, 10s, "both run",
           [&] { return world->runs_exactly(one, 1) && world->runs_exactly(other, 1); });
    CHECK(host_of(*world, one) != host_of(*world, other));
  }
}

TEST_CASE("sim: services that are to be apart share the last host, and part again") {
  const auto world = settled(9206, 2);
  create(*world, "dns1", 1, {{kApartLabel, "dns2"}});
  create(*world, "dns2", 1);
  REQUIRE(host_of(*world, "dns1") != host_of(*world, "dns2"));
  world->host(1).crash();
  within(*world, 20s, "both run", [&] { return world->host(0).engine().running().size() == 2; });
  CHECK(explained(*world, 0, "dns2").unmet_wishes.at(0).ends_with("it cannot use n2 (dead)"));
  reboot(*world, 1);
  world->run_for(120s);
  CHECK(host_of(*world, "dns1") != host_of(*world, "dns2"));
  CHECK(moves_told(*world, 0).size() == 2);
  sound(*world);
}

TEST_CASE("sim: a service with standby copies returns to its preferred host with every write") {
  for (const char* name : {"quorum", "hasty"}) {
    CAPTURE(name);
    Copied at(9207, 3, name);
    const size_t third = 3 - at.first - at.second;
    const std::string preferred = at.world.host(at.first).name();
    const Node& node = at.world.host(third).node();
    const std::string spec =
        labelled(people::copied_spec(name, 2), {{kPreferLabel, "node.hostname==" + preferred}});
    REQUIRE(at.world
                .ask(third, UpdateService{node.catalog().services().at(name)->id,
                                          index_of(node.documents(), service_key(name)), spec})
                .result);
    at.world.run_for(5s);
    at.world.host(at.first).crash();
    at.comes_to(at.second, 40s);
    at.world.run_for(30s);
    at.reboot(at.first);
    at.world.run_for(45s);
    CHECK(at.where() == std::vector{at.second});
    const Folder written = at.data(at.second);
    at.comes_to(at.first, 60s);
    at.world.run_for(10s);
    CHECK(written.within(at.data(at.first)));
    CHECK(moves_told(at.world, third).size() == 2);
    CHECK(explained(at.world, third, name).last_move.ends_with("asks for " + preferred));

    REQUIRE(at.move(at.second).result);
    at.comes_to(at.second);
    at.world.run_for(200s);
    CHECK(at.where() == std::vector{at.second});
    const Explanation why = explained(at.world, third, name);
    CHECK(why.last_move.ends_with("the move was requested"));
    CHECK(why.unmet_wishes.at(0).find("a user has moved it here") != std::string::npos);
  }
}

TEST_CASE("sim: a volume without copies stays where it was made, and its task says why") {
  const auto world = settled(9208, 3);
  world->host(2).crash();
  world->run_for(20s);
  create(*world, "stored", 1, {{kPreferLabel, "node.hostname==n3"}});
  const size_t home = host_of(*world, "stored");
  reboot(*world, 2);
  world->run_for(120s);
  CHECK(runs_on(*world, "stored", home));
  CHECK(explained(*world, 0, "stored").unmet_wishes.at(0).find("`kith move stored.1 n3`") !=
        std::string::npos);
  sound(*world);
}

TEST_CASE("sim: a new volume is made on the preferred host") {
  for (size_t host = 0; host < 3; ++host) {
    const auto world = settled(9209, 3);
    create(*world, "stored", 1, {{kPreferLabel, "node.hostname==" + world->host(host).name()}});
    CHECK(runs_on(*world, "stored", host));
  }
}

}  // namespace kith::sim::moves_test
