#include "scale.h"

#include "made_signatures.h"
#include "scenario.h"

namespace kith::sim {

TEST_CASE("sim: what the nodes of a world share changes nothing but the time it takes") {
  const auto run = [](bool share) {
    World world(301, 6);
    for (size_t i = 0; i < world.size(); ++i) {
      CHECK(world.host(i).verified);
      CHECK(world.host(i).rings);
      CHECK(world.host(i).pool);
      if (share) continue;
      world.host(i).verified = nullptr;
      world.host(i).rings = nullptr;
      world.host(i).pool = nullptr;
    }
    world.start_all();
    within(world, 30s, "all know all", [&] { return world.converged(); });
    REQUIRE(world.create(1, "web", 8).done);
    world.run_for(10s);
    world.host(2).crash();
    world.run_for(10s);
    world.calm();
    world.run_for(20s);
    sound(world);
    return std::pair(world.digest(), world.steps());
  };
  CHECK(run(true) == run(false));
}

TEST_CASE("sim: a signature that was made is good for its signer and its text alone") {
  const ByteView signer = as_bytes("signer");
  const ByteView text = as_bytes("text");
  const ByteView signature = as_bytes("signature");
  const ByteView another = as_bytes("another");
  MadeSignatures made;
  CHECK_FALSE(made.holds(signer, text, signature));
  made.remember(signer, text, signature);
  CHECK(made.holds(signer, text, signature));
  CHECK_FALSE(made.holds(another, text, signature));
  CHECK_FALSE(made.holds(signer, another, signature));
  size_t forged = 0;  // so many that some fall on its place
  for (int i = 0; i < 200'000; ++i) forged += made.holds(signer, text, as_bytes(std::to_string(i)));
  CHECK(forged == 0);
}

TEST_CASE(
    "sim: more replicas at once than gossip can tell of are known before anybody takes over") {
  constexpr uint32_t kReplicas = 240;
  auto world = settled(302, 30);
  REQUIRE(world->create(0, "web", kReplicas).done);
  const Duration took = within(*world, kTakeoverStep, "all know of all", [&] {
    return std::ranges::all_of(world->live(), [&](size_t i) {
      return world->host(i).node().work().view().seats.size() >= kReplicas;
    });
  });
  MESSAGE("known everywhere after " << in_seconds(took) << " s");
  world->run_for(15s);
  CHECK(world->runs_exactly("web", kReplicas));
  uint64_t starts = 0;
  for (size_t i = 0; i < world->size(); ++i) starts += world->host(i).engine().starts();
  CHECK(starts == kReplicas);
  sound(*world);
}

TEST_CASE("sim: three hundred nodes that joined and agree do not go on asking each other" *
          large()) {
  World world(303, 300);
  world.start_all();
  within(world, 30s, "all know all", [&] { return world.converged(); });
  world.run_for(10s);
  const auto streams = [&] {
    uint64_t sum = 0;
    for (size_t i = 0; i < world.size(); ++i) sum += world.host(i).streams_accepted();
    return sum;
  };
  const uint64_t before = streams();
  world.run_for(10s);
  CHECK(streams() - before < world.size() / 4);
  sound(world);
}

TEST_CASE("sim: many nodes join, run services, lose hosts and come to rest") {
  World world(77, 70);
  play_at_scale(world, 1min);
  sound(world);
}

}  // namespace kith::sim
