// Agents with different features and protocol versions in one cluster.

#include "copied.h"
#include "node/store/compatibility.h"
#include "snapshots/records.h"
#include "snapshots/setting.h"

namespace kith::sim {
namespace {

/// The last release as far as this one knows it, and a release before that.
const Capabilities kWithoutFeatures{1, kProtocolWithFeatures, {std::string(kOldestPeerFeature)}};
const Capabilities kOutdated{1, kProtocolWithFeatures, {}};

/// A release before the floor that can read the records of copies.
Capabilities outdated_with_copies() {
  Capabilities out = own_capabilities();
  std::erase(out.features, kOldestPeerFeature);
  return out;
}

CreateService with_logic() {
  return {R"({"Name":"logic","Mode":{"Replicated":{"Replicas":3}},"TaskTemplate":{
      "ContainerSpec":{"Image":"nginx","Env":["FIRST={{eq .Task.Slot \"1\"}}"]}}})"};
}

void restart_as(World& world, size_t host, const Capabilities& capabilities) {
  world.host(host).kill_agent();
  world.host(host).capabilities = capabilities;
  world.start(host);
}

bool refused(const Answer& answer, std::string_view text) {
  return answer.error && answer.error->message.find(text) != std::string::npos;
}

}  // namespace

TEST_CASE("sim: a feature is refused until the last node is upgraded or removed") {
  const auto world = settled(790, 3);
  restart_as(*world, 2, kWithoutFeatures);
  world->run_for(5s);
  CHECK(refused(world->ask(0, with_logic()), "template-logic on every node. Upgrade kith on n3,"));
  CHECK_FALSE(world->host(0).node().rehearse({with_logic()}, world->host(0).now()).front());
  CHECK(world->create(0, "web", 3).result);
  SUBCASE("upgraded") {
    restart_as(*world, 2, own_capabilities());
  }
  SUBCASE("removed, after everybody has forgotten its version") {
    for (size_t i = 0; i < 3; ++i) world->host(i).kill_agent();
    for (size_t i = 0; i < 2; ++i) world->start(i);
    world->run_for(15s);
    CHECK(refused(world->ask(0, with_logic()), "n3 (unreachable, version unknown)"));
    REQUIRE(world->ask(0, RemoveNode{world->host(2).id()}).result);
  }
  world->run_for(5s);
  REQUIRE(world->ask(0, with_logic()).result);
  within(*world, 20s, "it runs", [&] { return world->runs_exactly("logic", 3); });
  sound(*world);
}

TEST_CASE("sim: a node that lacks a feature in use cannot join, and both sides say why") {
  const auto world = settled(791, 3);
  REQUIRE(world->ask(0, with_logic()).result);
  world->run_for(5s);
  const size_t late = world->add_host();
  restart_as(*world, late, kWithoutFeatures);
  world->run_for(30s);
  CHECK(status_says(*world, 0, "node n4 cannot join: the cluster uses feature template-logic"));
  CHECK(status_says(*world, late, "this host cannot join node n1"));
  CHECK(world->host(0).node().catalog().roster().size() == 3);
  CHECK(world->host(late).node().documents().find_any("service/logic") == nullptr);
  SUBCASE("it is upgraded") {
    restart_as(*world, late, own_capabilities());
  }
  SUBCASE("the feature is no longer used") {
    REQUIRE(world->remove(0, "logic").result);
  }
  within(*world, 60s, "it joins", [&] { return world->converged(); });
  CHECK_FALSE(status_says(*world, 0, "cannot join"));
  CHECK_FALSE(status_says(*world, late, "cannot join"));
}

TEST_CASE("sim: a node that was downgraded while away never receives what it would misread") {
  const auto world = settled(792, 3);
  world->host(2).kill_agent();
  REQUIRE(world->ask(0, with_logic()).result);
  restart_as(*world, 2, kWithoutFeatures);  // while the service is still being gossiped
  world->run_for(60s);
  CHECK(world->host(2).node().documents().find_any("service/logic") == nullptr);
  CHECK_FALSE(world->host(0).node().work().hidden(world->host(2).id()));
  CHECK(world->runs_exactly("logic", 3));
  const size_t deaths = world->count("dead");
  world->run_for(120s);
  CHECK(world->count("dead") == deaths);
}

TEST_CASE("sim: an agent older than the last release is never dead, and no task runs twice") {
  const auto world = settled(795, 3);
  REQUIRE(world->create(0, "web", 3).result);
  within(*world, 20s, "it runs", [&] { return world->runs_exactly("web", 3); });
  world->run_for(10s);
  const auto running = world->running();
  SUBCASE("it starts beside the others") {
    restart_as(*world, 2, kOutdated);
    world->run_for(60s);
    CHECK_FALSE(world->host(2).node().synced());
  }
  SUBCASE("the others are upgraded by hand") {
    for (size_t i = 0; i < 3; ++i) restart_as(*world, i, kOutdated);
    for (size_t i = 0; i < 2; ++i) {
      world->run_for(30s);
      restart_as(*world, i, own_capabilities());
    }
  }
  SUBCASE("all start at once") {
    for (size_t i = 0; i < 3; ++i) restart_as(*world, i, i == 2 ? kOutdated : own_capabilities());
  }
  world->run_for(10s);
  REQUIRE(world->create(0, "later", 1).result);
  world->run_for(10min);
  CHECK(world->count("dead") == 0);
  CHECK(world->runs_exactly("later", 1));
  CHECK(std::ranges::count(world->host(0).node().work().nodes(), true, &NodeView::ready) == 2);
  CHECK(world->host(2).node().documents().find_any("service/later") == nullptr);
  CHECK(status_says(*world, 0, "node n3 is incompatible, because its kith is older than 0.6.0"));
  REQUIRE(world->remove(0, "later").result);
  world->run_for(20s);
  CHECK(world->running() == running);

  restart_as(*world, 2, own_capabilities());
  within(*world, 60s, "it is a member like any other", [&] { return world->converged(); });
  CHECK_FALSE(status_says(*world, 0, "incompatible"));
  sound(*world);
}

TEST_CASE("sim: an incompatible host learns of scheduled runs and of the snapshots' setting") {
  const auto world = settled(797, 3);
  restart_as(*world, 2, kOutdated);
  world->run_for(10s);
  const std::string setting = std::string(kSnapshotSecretPrefix) + "2";
  REQUIRE(world
              ->ask(0, CreateService{R"({"Name":"cron","Labels":{"io.kith.schedule":"* * * * *"},
      "TaskTemplate":{"ContainerSpec":{"Image":"once"}}})"})
              .result);
  for (const std::string& name : {setting, std::string("password")})
    REQUIRE(world->ask(0, CreateData{DataKind::kSecret, name, {}, "e30="}).result);
  REQUIRE(world->ask(0, WriteAction{{kControlAction, world->host(0).id(), "{}"}}).result);
  world->run_for(2min);
  const DocStore& known = world->host(2).node().documents();
  CHECK_FALSE(action_records(known, "schedule/").empty());
  CHECK(action_records(known, kControlAction).size() == 1);
  CHECK(known.find("secret/" + setting) != nullptr);
  CHECK(known.find("secret/password") == nullptr);
}

TEST_CASE("sim: an incompatible standby reads at once that its copy is too old for a failover") {
  Copied at(798, 3, "hasty");
  restart_as(at.world, at.second, outdated_with_copies());
  at.world.run_for(20s);
  const CopiesDoc& primary =
      *at.world.host(at.second).node().catalog().copies().at(at.world.host(at.first).id());
  CHECK(primary.find(at.item)->standbys.at(at.world.host(at.second).id()) == StandbyState::kStale);
  CHECK(refused(at.world.ask(at.first, MoveSlot{{at.name, 1, {}}, at.world.host(at.second).id()}),
                "too old. Upgrade it first"));

  at.world.host(at.first).crash();
  at.world.run_for(60s);
  CHECK(at.where().empty());
  CHECK(status_says(at.world, 3 - at.first - at.second,
                    "starts it on the copy that " + at.world.host(at.second).name() + " has"));
}

TEST_CASE("sim: a service on an incompatible primary is not said to wait, and cannot be moved") {
  Copied at(799, 3, "hasty");
  restart_as(at.world, at.first, outdated_with_copies());
  at.world.run_for(20s);
  CHECK(at.where() == std::vector{at.first});
  CHECK_FALSE(status_says(at.world, at.second, "waits for"));
  CHECK(
      refused(at.move(at.second), "the kith on " + at.world.host(at.first).name() + " is too old"));
}

TEST_CASE("sim: the fault of an incompatible host names its surplus tasks only while it is up") {
  const auto world = settled(800, 3);
  REQUIRE(world->create(0, "web", 3).result);
  within(*world, 20s, "it runs", [&] { return world->runs_exactly("web", 3); });
  restart_as(*world, 2, kOutdated);
  world->run_for(10s);
  CHECK_FALSE(status_says(*world, 0, "still runs"));
  const Node& node = world->host(0).node();
  REQUIRE(world
              ->ask(0, UpdateService{node.catalog().services().at("web")->id,
                                     index_of(node.documents(), service_key("web")),
                                     R"({"Name":"web","Mode":{"Replicated":{"Replicas":0}},
          "TaskTemplate":{"ContainerSpec":{"Image":"nginx"}}})"})
              .result);
  world->run_for(20s);
  CHECK(status_says(*world, 0, "It still runs web."));
  world->host(2).crash();
  world->run_for(60s);
  CHECK_FALSE(status_says(*world, 0, "still runs"));
}

TEST_CASE("sim: a drain starts no second task beside one on an agent older than the last release") {
  const auto world = settled(796, 3);
  REQUIRE(world->create(0, "web", 3).result);
  within(*world, 20s, "it runs", [&] { return world->runs_exactly("web", 3); });
  restart_as(*world, 2, kOutdated);
  world->run_for(10s);
  const auto running = world->running();
  people::set_availability(*world, 0, 2, Availability::kDrain);
  world->run_for(60s);
  CHECK(world->running() == running);
}

TEST_CASE("sim: agents that are all downgraded stay together and leave the service alone") {
  const auto world = settled(793, 3);
  REQUIRE(world->ask(0, with_logic()).result);
  world->run_for(10s);
  const auto running = world->running();
  REQUIRE(running.size() == 3);
  for (size_t i = 0; i < 3; ++i) restart_as(*world, i, kWithoutFeatures);
  world->run_for(60s);
  CHECK(world->converged());
  CHECK(world->running() == running);
  CHECK(status_says(*world, 0, "cannot read service logic: it needs feature template-logic"));
}

TEST_CASE("sim: nodes without a common protocol version name the one to upgrade") {
  const auto world = settled(794, 2);
  const size_t late = world->add_host();
  restart_as(*world, late, {7, 8, {}});
  world->run_for(20s);
  CHECK(status_says(*world, 0, "n3 speaks protocol versions 7 to 8"));
  CHECK(status_says(*world, late, "Upgrade kith on n1"));
  CHECK(world->host(0).node().catalog().roster().size() == 2);
}

}  // namespace kith::sim
