// A witness that only votes: docs/design/witness.md.

#include <array>

#include "commit_scene.h"
#include "failover/forecast.h"
#include "failover/policy.h"
#include "fake_crypto.h"
#include "lying_witness.h"
#include "node/store/spare_vote.h"
#include "scenario.h"

namespace kith::sim {
namespace {

/// Two hosts with a service and its standby, and a witness.
struct Witnessed {
  static constexpr size_t kWitness = 2;

  explicit Witnessed(uint64_t seed = 1)
      : world((use_fake_crypto(), seed), 3),
        scene(world, CommitScene::Workload::kService, 2, true) {
    REQUIRE_MESSAGE(scene.recover(), world.story(200));
    a = scene.primary;
    b = scene.standby;
  }
  ~Witnessed() { sound(world); }

  [[nodiscard]] bool runs_on(size_t host) const {
    return world.host(host).up() && !world.host(host).engine().running().empty();
  }
  [[nodiscard]] Node& node(size_t host) const { return world.host(host).node(); }
  [[nodiscard]] Quorum quorum(size_t host) const { return quorum_of(node(host).work().nodes()); }
  [[nodiscard]] std::vector<NodeId> voters() const { return node(a).failover_input().voters.at(0); }
  [[nodiscard]] bool reports(size_t host, std::string_view code) const {
    return std::ranges::count(node(host).status(world.host(host).now()).symptoms, code,
                              &Symptom::code) != 0;
  }
  void boot(size_t host) {
    world.host(host).boot();
    world.start(host);
  }
  void comes_to(size_t host, Duration limit = 60s) {
    within(world, limit, "it runs on " + world.host(host).name(), [&] { return runs_on(host); });
  }
  void stays_off(size_t host, Duration time) {
    CHECK_MESSAGE(!world.run_until([&] { return runs_on(host); }, time), world.story(60));
  }

  World world;
  CommitScene scene;
  size_t a = 0;  ///< the primary
  size_t b = 0;
};

TEST_CASE_FIXTURE(Witnessed, "witness: it remembers who has the newest data") {
  scene.cut_power(a);
  comes_to(b, 8s);
  SUBCASE("after a while") world.run_for(20s);
  SUBCASE("at the instant of the start") {}
  scene.cut_power(b);
  scene.cut_power(kWitness);
  boot(kWitness);
  boot(a);
  stays_off(a, 5min);
  CHECK(quorum(a) == Quorum::kMajority);
  boot(b);
  CHECK(scene.recover());
}

TEST_CASE_FIXTURE(Witnessed,
                  "witness: a promotion waits until its record is on the witness's disk") {
  world.host(kWitness).disk().set_pace(4s, 1ms);
  scene.cut_power(a);
  comes_to(b, 30s);
  for (const size_t host : {b, kWitness}) scene.cut_power(host);
  for (const size_t host : {a, kWitness}) boot(host);
  stays_off(a, 3min);
}

TEST_CASE_FIXTURE(Witnessed, "witness: in a cut between the hosts, it counts for the primary") {
  world.net().cut(a, b);
  world.run_for(4s);
  for (int second = 0; second < 400; ++second, world.run_for(1s)) {
    REQUIRE(quorum(a) == Quorum::kMajority);
    REQUIRE(quorum(b) == Quorum::kMinority);
    REQUIRE((runs_on(a) && !runs_on(b)));
  }
  CHECK(reports(b, "hosts_apart"));
  // The standby has heard through the witness that its copy is too old.
  scene.cut_power(a);
  stays_off(b, 5min);
  CHECK(quorum(b) == Quorum::kMajority);
}

TEST_CASE_FIXTURE(Witnessed,
                  "witness: a blackout ends in every boot order, also at new addresses") {
  std::array order = {a, b, kWitness};
  std::ranges::sort(order);
  uint8_t last_address = 100;
  do {
    for (const size_t host : order) scene.cut_power(host);
    for (const size_t host : order) {
      world.host(host).discovery = true;
      world.net().renumber(host, {"10.0.7." + std::to_string(++last_address), Network::kPort});
    }
    boot(order[0]);
    world.run_for(40s);
    CHECK_FALSE((runs_on(a) || runs_on(b)));
    boot(order[1]);
    within(world, 4min, "two of three run it", [&] { return runs_on(a) || runs_on(b); });
    REQUIRE_MESSAGE(scene.recover(), world.story(100));
  } while (std::ranges::next_permutation(order).found);
}

TEST_CASE_FIXTURE(Witnessed, "witness: one that cannot write does not count in a failover") {
  world.host(kWitness).disk().set_full(true);
  SUBCASE("that is known") {
    within(world, 15s, "status says so", [&] {
      return std::ranges::count(node(b).status(world.host(b).now()).problems,
                                ReasonCode::kCannotStore, &Reason::code) != 0;
    });
  }
  SUBCASE("it has just begun") {}
  scene.cut_power(a);
  stays_off(b, 1min);
  world.host(kWitness).disk().set_full(false);
  comes_to(b, 40s);
}

TEST_CASE_FIXTURE(Witnessed,
                  "witness: one that has lost its disk counts only once it is enrolled") {
  SimHost& witness = world.host(kWitness);
  const NodeId first = witness.id();
  witness.kill_agent();
  witness.disk().lose();  // it keeps its identity and its token
  world.start(kWitness);
  world.run_for(30s);
  CHECK(node(a).work().hidden(first));
  CHECK(witness.witness_core().standing(witness.now()).warnings.at(0).find("needs a new one") !=
        std::string::npos);

  REQUIRE(world.ask(a, RemoveNode{first}).result);
  witness.kill_agent();
  witness.lose_disk();
  world.start(kWitness);
  within(world, 2min, "the new one is the third voter",
         [&] { return voters().size() == 3 && std::ranges::count(voters(), witness.id()) == 1; });
  CHECK(node(a).catalog().name_of(witness.id()) == witness.name());
  REQUIRE(scene.recover());
  scene.cut_power(scene.primary);
  CHECK(scene.await_takeover());
}

TEST_CASE_FIXTURE(Witnessed,
                  "witness: it learns that a primary has shut down without its standby") {
  scene.cut_power(b);
  world.run_for(2s);
  SUBCASE("a shutdown") world.host(a).leave(Leave::kShutdown);
  SUBCASE("a stop of the agent") world.host(a).leave(Leave::kAgentStop);
  within(world, 90s, "it has stopped", [&] { return !world.host(a).agent_up(); });
  scene.cut_power(a);
  boot(b);
  stays_off(b, 10min);
}

TEST_CASE_FIXTURE(Witnessed, "witness: a banned host loses its vote") {
  REQUIRE(world.ask(b, KeyEdit{KeyEdit::kBan, 0, draw_key(world.rng()), world.host(a).id(), true})
              .result);
  world.run_for(3s);
  CHECK(quorum(a) == Quorum::kMinority);
  comes_to(b);
  world.host(kWitness).kill_agent();
  world.start(kWitness);
  world.run_for(40s);
  CHECK(quorum(a) == Quorum::kMinority);
}

TEST_CASE_FIXTURE(Witnessed, "witness: it is not removed while its vote keeps a service running") {
  scene.cut_power(b);
  world.run_for(5s);
  SUBCASE("the standby is down") {}
  SUBCASE("the standby was removed") {
    REQUIRE_FALSE(world.ask(a, RemoveNode{world.host(b).id()}).error);
    world.run_for(5s);
  }
  CHECK(world.ask(a, RemoveNode{world.host(kWitness).id()}).error);
}

TEST_CASE_FIXTURE(Witnessed, "witness: while it is down, the standby's vote cannot be spared") {
  const auto spare = [&] {
    return can_spare_vote(world.host(b).id(), node(b).catalog(), node(b).documents(),
                          node(b).work());
  };
  CHECK(spare());
  scene.cut_power(kWitness);
  world.run_for(10s);
  REQUIRE_FALSE(spare());
  CHECK(spare().error().message.find(world.host(kWitness).name() + " is down") !=
        std::string::npos);
  scene.cut_power(a);
  world.run_for(10s);
  CHECK(spare());
}

TEST_CASE_FIXTURE(Witnessed, "witness: a standby that shuts down after it knows what it misses") {
  const auto shut_down = [&](const std::vector<size_t>& hosts, Duration between) {
    for (const size_t host : hosts) {
      world.host(host).leave(Leave::kShutdown);
      world.run_for(between);
    }
    for (const size_t host : hosts)
      within(world, 60s, "its agent has ended", [&] { return !world.host(host).agent_up(); });
    for (const size_t host : hosts) scene.cut_power(host);
  };
  scene.cut_power(kWitness);
  world.run_for(10s);
  SUBCASE("the primary serves on") {
    shut_down({b}, 1s);
    world.run_for(5s);
    REQUIRE(runs_on(a));
    scene.cut_power(a);
    for (const size_t host : {b, kWitness}) boot(host);
    stays_off(b, 5min);
    boot(a);
    CHECK(scene.recover());
  }
  SUBCASE("it only reboots") {
    shut_down({b}, 1s);
    for (const size_t host : {b, kWitness}) boot(host);
    world.run_for(60s);
    scene.cut_power(a);
    comes_to(b, 30s);
  }
  SUBCASE("the primary shuts down too") {
    shut_down({b, a}, 1s);
    for (const size_t host : {b, kWitness}) boot(host);
    comes_to(b, 4min);
  }
}

TEST_CASE_FIXTURE(Witnessed,
                  "witness: one that shuts down after the standby learns what that misses") {
  world.host(b).leave(Leave::kShutdown);
  within(world, 60s, "the standby's agent has ended", [&] { return !world.host(b).agent_up(); });
  scene.cut_power(b);
  world.run_for(5s);
  world.host(kWitness).leave(Leave::kShutdown);
  within(world, 2s, "the witness has ended", [&] { return !world.host(kWitness).witness_up(); });
  scene.cut_power(kWitness);
  world.run_for(3s);
  scene.cut_power(a);
  for (const size_t host : {b, kWitness}) boot(host);
  stays_off(b, 5min);
  boot(a);
  CHECK(scene.recover());
}

TEST_CASE_FIXTURE(Witnessed, "witness: its vote is back within a second of a short cut's end") {
  const NodeId witness = world.host(kWitness).id();
  for (Duration length = 1500ms; length < 6s; length += 370ms) {
    CAPTURE(length / 1ms);
    world.net().cut(a, kWitness);
    world.run_for(length);
    world.net().rejoin({a}, world.size());
    within(world, 600ms, "it counts", [&] { return node(a).catalog().witness(witness)->sight.up; });
    world.run_for(10s);
  }
}

TEST_CASE_FIXTURE(Witnessed,
                  "witness: no failover is promised while the standby does not reach it") {
  const auto forecast = [&] {
    return forecast_services(node(a).failover_input()).at("quorum").reason;
  };
  CHECK(forecast().code != ReasonCode::kVotersDown);
  world.net().cut(b, kWitness);
  world.run_for(5s);
  CHECK(forecast().text().find("Not every host reaches n3") != std::string::npos);
}

TEST_CASE("witness: an invitation admits one witness") {
  use_fake_crypto();
  World world(1, 3);
  for (const size_t host : {1, 2}) world.host(host).only_votes = true;
  world.start(0);
  world.run_for(5s);
  const ClusterKey token = draw_key(world.rng());
  SimHost& issuer = world.host(0);
  REQUIRE(issuer.node().invite(token, "-", 1h, issuer.now()));
  for (const size_t host : {1, 2}) world.host(host).start_agent(witness_token(token));
  world.run_for(30s);
  REQUIRE(issuer.node().catalog().witnesses().size() == 1);
  const size_t late = issuer.node().catalog().witness(world.host(1).id()) == nullptr ? 1 : 2;
  CHECK(world.host(late).witness_core().standing(issuer.now()).warnings.at(0).find("used up") !=
        std::string::npos);
  CHECK(issuer.node().catalog().roster().size() == 1);
}

TEST_CASE("witness: of two, only one votes") {
  use_fake_crypto();
  World world(1, 4);
  for (const size_t host : {2, 3}) world.host(host).only_votes = true;
  CommitScene scene(world, CommitScene::Workload::kService, 2, true);
  REQUIRE(scene.recover());
  scene.cut_power(scene.standby);
  world.run_for(12min);
  const auto voters = world.host(scene.primary).node().failover_input().voters.at(0);
  CHECK(voters.size() == 3);
  for (const size_t host : {0, 1}) CHECK(std::ranges::count(voters, world.host(host).id()) == 1);
}

TEST_CASE("witness: the issuer dials one that cannot reach it") {
  use_fake_crypto();
  World world(1, 2);
  world.host(1).only_votes = true;
  world.host(1).seeds.clear();
  world.start(0);
  world.run_for(5s);
  const ClusterKey token = draw_key(world.rng());
  world.host(0).take([&](Node& node, Now now, NodeEffects&) {
    REQUIRE(node.invite(token, "-", 1h, now, Network::address(1)));
  });
  world.run_for(1min);
  world.host(1).start_agent(witness_token(token));
  within(world, 10s, "it is enrolled", [&] { return world.converged(); });
}

TEST_CASE("witness: a member without Docker becomes one within two minutes, and is banned") {
  use_fake_crypto();
  World world(1, 3);
  CommitScene scene(world, CommitScene::Workload::kProtectedHost);
  REQUIRE(scene.recover());
  SimHost& third = world.host(2);
  const NodeId old = third.id();
  const ClusterKey token = draw_key(world.rng());
  const uint64_t key = world.host(0).node().keys().ring().primary_id();
  const uint64_t starts = world.host(scene.primary).engine().starts();
  REQUIRE(world
              .ask(2, WriteWitness{{.id = token.id(),
                                    .issuer = world.host(1).id(),
                                    .token = token,
                                    .replaces = old}})
              .result);
  third.kill_agent();
  third.lose_disk();
  third.only_votes = true;
  third.start_agent(token);
  const auto voters = [&] { return world.host(0).node().failover_input().voters.at(0); };
  within(world, 2min, "it has replaced its earlier self",
         [&] { return voters().size() == 3 && std::ranges::count(voters(), third.id()) == 1; });
  CHECK(world.host(0).node().keys().banned(old));
  CHECK(world.host(0).node().keys().ring().primary_id() != key);
  CHECK(world.host(0).node().catalog().name_of(third.id()) == third.name());
  CHECK(world.host(scene.primary).engine().starts() == starts);
  scene.cut_power(scene.primary);
  CHECK(scene.await_takeover());
  sound(world);
}

TEST_CASE("witness: a liar neither outvotes nor hinders two hosts that reach each other") {
  for (const uint64_t seed : {1, 2, 3}) {
    CAPTURE(seed);
    Witnessed at(seed);
    World& world = at.world;
    const LoadedState earlier = world.host(Witnessed::kWitness).disk().load();
    REQUIRE(world.create(at.a, "web", 1).result);
    world.run_for(3s);
    const LoadedState with_web = world.host(Witnessed::kWitness).disk().load();
    REQUIRE(world.remove(at.a, "web").result);
    world.run_for(15s);
    const std::vector<NodeId> voters = at.voters();

    LyingWitness liar(world, Witnessed::kWitness);
    liar.remember(earlier);
    liar.remember(with_web);
    FakeEngine& engine = world.host(at.a).engine();
    const auto serves = [&] {
      return at.runs_on(at.a) && std::ranges::none_of(engine.containers(), [](const auto& one) {
               return one.second.fenced;
             });
    };
    for (int round = 0; round < 6; ++round) {
      CHECK_FALSE(world.run_until([&] { return !serves() || at.runs_on(at.b); }, 30s));
      // A new term, and then a thaw.
      if (round % 2 == 0) {
        engine.exit(engine.running().at(0)->task_id, 1);
      } else {
        for (size_t host = 0; host < world.size(); ++host) at.scene.isolate(host);
        world.run_for(5s);
        for (const size_t host : {at.a, at.b}) world.net().rejoin({host}, world.size());
      }
      within(world, 15s, "it serves again", serves);
    }
    CHECK(liar.lies() > 1'000);
    CHECK(at.voters() == voters);
    for (const size_t host : {at.a, at.b}) {
      CHECK_FALSE(at.node(host).catalog().services().contains("web"));
      CHECK(at.node(host).conflicts().empty());
    }
  }
}

}  // namespace
}  // namespace kith::sim
