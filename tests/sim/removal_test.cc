// A host that was removed with `node rm` stays out.

#include "scenario.h"
#include "state/removed_node.h"

namespace kith::sim::removal_test {

constexpr uint32_t kReplicas = 6;

std::unique_ptr<World> with_web(uint64_t seed, size_t hosts) {
  auto world = settled(seed, hosts);
  REQUIRE(world->create(0, "web", kReplicas).result);
  within(*world, 10s, "web runs", [&] { return world->runs_exactly("web", kReplicas); });
  world->run_for(8s);
  return world;
}

bool nobody_knows(const World& world, const NodeId& removed) {
  return std::ranges::none_of(world.live(), [&](size_t i) {
    const Node& node = world.host(i).node();
    return node.self() != removed &&
           (node.membership().known(removed) || node.catalog().roster().contains(removed));
  });
}

std::vector<RemovedNode> removed_on(const World& world, size_t host) {
  const Node& node = world.host(host).node();
  return removed_nodes(node.documents(), node.keys().ring());
}

void expect_stays_out(World& world, size_t host) {
  within(world, 60s, "it says why", [&] {
    return world.host(host).agent_up() && status_says(world, host, "was removed from cluster");
  });
  if (world.host(host).agent_up())
    CHECK(world.host(host).node().documents().find("service/later") == nullptr);
  within(world, 30s, "its tasks and its agent stop", [&] {
    return !world.host(host).agent_up() && world.host(host).engine().running().empty();
  });
  within(world, 30s, "the others go on",
         [&] { return world.converged() && world.runs_exactly("web", kReplicas); });
  CHECK(nobody_knows(world, world.host(host).id()));
}

TEST_CASE("sim: a host that is removed during a partition stays out after it heals") {
  auto world = with_web(461, 4);
  const NodeId id = world->host(3).id();
  SUBCASE("it was alone") {
    world->net().isolate(3, 4);
  }
  SUBCASE("with a host that learns of the removal only later") {
    world->net().partition({2, 3}, 4);
  }
  world->run_for(15s);
  REQUIRE(world->ask(1, RemoveNode{id}).result);
  REQUIRE(world->create(1, "later", 1).result);
  world->run_for(10s);
  world->net().heal_all();
  expect_stays_out(*world, 3);

  world->tell("it remembers that without anybody to ask");
  world->net().isolate(3, 4);
  world->start(3);
  expect_stays_out(*world, 3);

  world->tell("it joins as a new node");
  world->net().heal_all();
  world->host(3).lose_disk();
  world->start(3);
  within(*world, 30s, "four members",
         [&] { return world->converged() && world->live().size() == 4; });
  sound(*world);
}

TEST_CASE("sim: a removed host stays out after all have restarted, and can still be banned") {
  auto world = with_web(463, 3);
  const NodeId id = world->host(2).id();
  world->host(2).kill_agent();
  world->run_for(15s);
  REQUIRE(world->ask(0, RemoveNode{id}).result);
  REQUIRE(world->create(0, "later", 1).result);
  world->run_for(5s);
  for (const size_t i : {0U, 1U}) world->host(i).kill_agent();
  world->start_all();
  expect_stays_out(*world, 2);
  REQUIRE(removed_on(*world, 1).size() == 1);
  CHECK(removed_on(*world, 1).front().name == "n3");
  CHECK(removed_on(*world, 1).front().has_key);

  const ClusterKey fresh = draw_key(world->rng());
  const auto has_new_key = [&] { return world->host(0).node().keys().ring().primary() == fresh; };
  SUBCASE("a ban") {
    REQUIRE(world->ask(1, KeyEdit{KeyEdit::kBan, 0, fresh, id, true}).result);
    within(*world, 10s, "the key changes", has_new_key);
    CHECK(world->host(0).node().keys().banned(id));
    CHECK(removed_on(*world, 0).empty());
  }
  SUBCASE("a rotation") {
    REQUIRE(world->ask(1, KeyEdit{KeyEdit::kRotate, 0, fresh, {}, false}).result);
    within(*world, 10s, "the key changes", has_new_key);
    CHECK_FALSE(removed_on(*world, 0).at(0).has_key);
  }
  sound(*world);
}

TEST_CASE("sim: two hosts that have removed each other both go on, and both warn") {
  auto world = settled(464, 2);
  world->net().isolate(1, 2);
  world->run_for(15s);
  for (const size_t i : {0U, 1U})
    REQUIRE(world->ask(i, RemoveNode{world->host(1 - i).id()}).result);
  world->net().heal_all();
  world->run_for(60s);
  REQUIRE(world->live().size() == 2);
  for (const size_t i : {0U, 1U}) {
    CHECK(world->host(i).node().catalog().roster().size() == 1);
    CHECK(status_says(*world, i, "it has removed this host too"));
  }
}

}  // namespace kith::sim::removal_test
