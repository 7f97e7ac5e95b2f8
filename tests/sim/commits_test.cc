// When a takeover says that no commit was lost. The checker `commits` judges each such claim.

#include "commit_scene.h"
#include "fake_crypto.h"
#include "people.h"
#include "scenario.h"

namespace kith::sim {
namespace {

using Workload = CommitScene::Workload;

/// Plays the story on a service and on a protected host, which are synchronous and write.
void on_each_workload(const std::function<void(CommitScene&)>& story, bool witnessed = true) {
  use_fake_crypto();
  const auto play_on = [&](Workload workload) {
    World world(1, 3);
    CommitScene scene(world, workload, 2, witnessed);
    REQUIRE_MESSAGE(scene.recover(), world.story(200));
    const uint64_t before = scene.counted("replies after a wait");
    within(world, 20s, "a reply waits",
           [&] { return scene.counted("replies after a wait") > before; });
    REQUIRE_MESSAGE(scene.is_synchronous(), world.story(200));
    story(scene);
    sound(world);
  };
  SUBCASE("a service") play_on(Workload::kService);
  SUBCASE("a protected host") play_on(Workload::kProtectedHost);
}

void check_takeover(CommitScene& scene, bool claims) {
  REQUIRE_MESSAGE(scene.await_takeover(), scene.world.story(200));
  INFO(scene.world.story(60));
  CHECK((scene.counted("claims") != 0) == claims);
  CHECK((scene.counted("losses without a claim") != 0) == !claims);
}

void await_reply_in_queue(CommitScene& scene) {
  within(scene.world, 10s, "a reply is held",
         [&] { return !scene.copiers.output.waiting(scene.primary).empty(); });
}

TEST_CASE("commits: a power cut loses none") {
  on_each_workload([](CommitScene& scene) {
    scene.cut_power(scene.primary);
    check_takeover(scene, true);
  });
}

TEST_CASE("commits: a partition loses none, and its replies stay held when it heals") {
  on_each_workload([](CommitScene& scene) {
    scene.isolate(scene.primary);
    await_reply_in_queue(scene);
    SUBCASE("with one agent") {}
    SUBCASE("with a new agent") scene.restart_agent(scene.primary, 8s);
    SUBCASE("with only a watchdog, which has been restarted") {
      scene.copiers.output.kill_watchdog(scene.primary);
      scene.world.run_for(200ms);
      scene.copiers.kill(scene.primary);
      scene.restart_agent(scene.primary, 30s);
    }
    check_takeover(scene, true);
    CHECK(scene.counted("lost writes that no client knows of") > 0);
    CHECK_FALSE(scene.copiers.output.waiting(scene.primary).empty());
    CHECK(scene.recover());
  });
}

TEST_CASE("commits: after a fallback the replies go, and a takeover claims nothing") {
  on_each_workload([](CommitScene& scene) {
    SUBCASE("a broken link") scene.copiers.blocked = true;
    SUBCASE("a hung copier on the primary") scene.copiers.hung = {scene.primary};
    SUBCASE("a hung copier on the standby") scene.copiers.hung = {scene.standby};
    within(scene.world, 12s, "each part has fallen back",
           [&] { return !scene.copiers.output.copier_has_rules(scene.primary); });
    const uint64_t before = scene.counted("replies at once");
    within(scene.world, 12s, "replies go at once",
           [&] { return scene.counted("replies at once") > before; });
    CHECK_FALSE(scene.is_synchronous());
    if (!scene.copiers.blocked) CHECK(scene.counted("late replies with a majority") > 0);
    scene.cut_power(scene.primary);
    scene.copiers.hung.clear();
    check_takeover(scene, false);
  });
}

TEST_CASE("commits: a voter that has restarted knows the list only after a renewal") {
  on_each_workload([](CommitScene& scene) {
    scene.restart_agent(scene.third, 100ms);
    bool renewed = false;
    SUBCASE("just before the power cut") scene.world.run_for(3s);
    SUBCASE("long before") {
      scene.world.run_for(25s);
      renewed = true;
    }
    REQUIRE(scene.is_synchronous());
    scene.cut_power(scene.primary);
    check_takeover(scene, renewed);
  });
}

TEST_CASE("commits: with one voter down, no reply waits for the vote of a standby that fails") {
  on_each_workload([](CommitScene& scene) {
    World& world = scene.world;
    scene.cut_power(scene.third);
    world.run_for(30s);
    within(world, 60s, "a reply waits",
           [&] { return !scene.copiers.output.waiting(scene.primary).empty(); });
    SUBCASE("a power cut") scene.cut_power(scene.standby);
    SUBCASE("a hung host") {
      world.freeze_for(scene.standby, 10s);
      scene.copiers.hung = {scene.standby};
    }
    const uint64_t before = scene.counted("replies at once");
    const auto waits_a_second = [&] {
      const auto& replies = scene.copiers.output.waiting(scene.primary);
      return !replies.empty() && world.now() >= replies.front().since + 1s;
    };
    CHECK_FALSE(world.run_until(waits_a_second, 10s));
    CHECK(scene.counted("replies at once") > before);
  });
}

TEST_CASE("commits: an agent that stops in order ends the wait, and the next one begins it again") {
  on_each_workload([](CommitScene& scene) {
    // Without a link to the standby it cannot hand over.
    scene.copiers.blocked = true;
    scene.world.host(scene.primary).leave(Leave::kAgentStop);
    within(scene.world, 60s, "it stops",
           [&] { return !scene.world.host(scene.primary).agent_up(); });
    CHECK_FALSE(scene.copiers.output.copier_has_rules(scene.primary));
    CHECK(scene.copiers.output.waiting(scene.primary).empty());
    REQUIRE(scene.recover());
    scene.cut_power(scene.primary);
    REQUIRE(scene.await_takeover());
    CHECK(scene.counted("claims") > 0);
  });
}

TEST_CASE("commits: replies go on while the agent is away, and its successor takes them over") {
  on_each_workload([](CommitScene& scene) {
    const size_t primary = scene.primary;
    scene.restart_agent(primary, 1500ms);
    scene.world.run_for(1400ms);
    CHECK(scene.copiers.output.copier_has_rules(primary));
    for (const FakeOutput::Reply& reply : scene.copiers.output.waiting(primary))
      CHECK(scene.world.now() - reply.since < kLongestReplyWait);
    REQUIRE(scene.recover());
    CHECK(scene.primary == primary);
  });
}

TEST_CASE("commits: a lease that a new agent has resumed carries no list of the one before") {
  on_each_workload(
      [](CommitScene& scene) {
        const uint64_t before = scene.counted("replies at once");
        scene.resume_for_a_moment();
        check_takeover(scene, false);
        CHECK(scene.counted("replies at once") > before);
      },
      false);  // a witness would learn in that moment that the standby is stale
}

TEST_CASE("commits: a set that is started alone holds no reply for its voters") {
  on_each_workload([](CommitScene& scene) {
    scene.cut_power(scene.standby);
    scene.cut_power(scene.third);
    await_reply_in_queue(scene);
    scene.world.run_for(40s);
    REQUIRE_FALSE(scene.copiers.output.waiting(scene.primary).empty());
    const uint64_t before = scene.counted("replies at once");
    people::start_alone(scene.world, scene.primary);
    within(scene.world, 30s, "it answers",
           [&] { return scene.counted("replies at once") > before; });
  });
}

TEST_CASE("commits: a member starts only once no order lacks its container") {
  use_fake_crypto();
  World world(1, 3);
  CommitScene scene(world, Workload::kTwoServices);
  REQUIRE(scene.recover());
  FakeEngine& engine = world.host(scene.primary).engine();
  engine.pace().start_least = 5s;
  engine.exit(engine.running().at(0)->task_id, 1);
  const auto is_starting = [&] {
    return std::ranges::any_of(engine.containers(), [](const auto& one) {
      return one.second.info.status == ContainerStatus::kCreated;
    });
  };
  within(world, 30s, "its start begins", is_starting);
  const auto has_rules = [&] { return scene.copiers.output.copier_has_rules(scene.primary); };
  within(world, 6s, "it runs", [&] { return has_rules() || !is_starting(); });
  CHECK_FALSE(has_rules());
  within(world, 5s, "both are synchronous", [&] { return scene.is_synchronous(); });
  sound(world);
}

TEST_CASE("commits: a member that does not run leaves the claim intact") {
  use_fake_crypto();
  World world(1, 3);
  CommitScene scene(world, Workload::kTwoServices);
  REQUIRE(scene.recover());
  scene.scale_peer(0);
  REQUIRE(scene.recover());
  REQUIRE(world.host(scene.primary).engine().running().size() == 1);
  SUBCASE("a power cut") scene.cut_power(scene.primary);
  SUBCASE("a partition") scene.isolate(scene.primary);
  check_takeover(scene, true);
  sound(world);
}

TEST_CASE("commits: with three copies, replies wait for the good standby, and it is the heir") {
  use_fake_crypto();
  World world(1, 3);
  CommitScene scene(world, Workload::kService, 3);
  REQUIRE(scene.recover());
  size_t bad = scene.standby;
  size_t good = scene.third;
  SUBCASE("the first standby") {}
  SUBCASE("the second") std::swap(bad, good);
  scene.copiers.hung = {bad};
  within(world, 12s, "it falls back", [&] { return !scene.is_synchronous(); });
  within(world, 15s, "it is synchronous again", [&] { return scene.is_synchronous(); });
  world.run_for(1s);
  scene.cut_power(scene.primary);
  scene.copiers.hung.clear();
  check_takeover(scene, true);
  CHECK_FALSE(world.host(good).engine().running().empty());
  sound(world);
}

TEST_CASE("commits: with three copies, replies do not wait for a standby that cannot take over") {
  use_fake_crypto();
  World world(1, 3);
  CommitScene scene(world, Workload::kService, 3);
  REQUIRE(scene.recover());
  const auto passed_over = [&] {
    const SimHost& primary = world.host(scene.primary);
    return primary.node().catalog().copies().at(primary.id())->sync.at(0).passed_over;
  };
  world.host(scene.standby).engine().stop_engine();
  within(world, 15s, "it is passed over",
         [&] { return passed_over().contains(world.host(scene.standby).id()); });
  // While no reply waits, the standby with the newer data has to be the heir.
  scene.copiers.hung = {scene.third};
  within(world, 12s, "none is", [&] { return !scene.is_synchronous() && passed_over().empty(); });
  sound(world);
}

TEST_CASE("commits: nothing is claimed while a service that has left the set still stops") {
  use_fake_crypto();
  World world(1, 3);
  CommitScene scene(world, Workload::kTwoServices, 2);
  REQUIRE(scene.recover());
  FakeEngine& engine = world.host(scene.primary).engine();
  engine.pace().stop_least = 5s;
  scene.scale_peer(0);
  world.run_for(3s);
  REQUIRE(engine.running().size() == 2);
  CHECK_FALSE(scene.is_synchronous());
  within(world, 10s, "it is synchronous again", [&] { return scene.is_synchronous(); });
  sound(world);
}

TEST_CASE("commits: takeovers after random faults") {
  use_fake_crypto();
  Checker::Counts sum;
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    INFO("./run sim --faults commits --nodes 3 --minutes 8 --seed " << seed);
    World world(seed, 3);
    (void)play_commits(world, 8min);
    sound(world);
    const auto checker = std::ranges::find(world.checkers(), "commits", &Checker::name);
    for (const auto& [about, times] : (*checker)->judged()) sum[about] += times;
  }
  for (const char* about :
       {"claims", "losses without a claim", "late replies", "lost writes that no client knows of"})
    CHECK_MESSAGE(sum[about] >= 5, std::string(about));
}

}  // namespace
}  // namespace kith::sim
