#include "scenario.h"

namespace kith::sim {
namespace {

/// Of a run in which one step's effects get `change`. The simulated driver ignores traffic rules.
template <class Change>
uint64_t digest_with(Change change) {
  const auto world = settled(800, 1);
  world->host(0).take([&](Node&, Now, NodeEffects& out) {
    out.traffic.emplace().ports[{PortProtocol::kTcp, 8080}].port = 80;
    change(out);
  });
  return world->digest();
}

}  // namespace

TEST_CASE("sim: the digest changes with a dropped or altered effect") {
  const uint64_t plain = digest_with([](NodeEffects&) {});
  CHECK(digest_with([](NodeEffects&) {}) == plain);
  CHECK(digest_with([](NodeEffects& out) { out.traffic.reset(); }) != plain);
  CHECK(digest_with([](NodeEffects& out) { out.traffic->ports.begin()->second.port = 81; }) !=
        plain);
}

TEST_CASE("sim: the digest changes with a delayed deadline or a skipped disk write") {
  const auto digest = [](Duration deadline, size_t writes) {
    NodeEffects effects;
    effects.persists.resize(writes);
    EffectsDigest out(0);
    out.add(effects, {});
    out.add_deadline(Instant{} + deadline, {});
    return out.value();
  };
  CHECK(digest(1s, 1) != digest(1s + 1ns, 1));
  CHECK(digest(1s, 1) != digest(1s, 0));
}

}  // namespace kith::sim
