#include "scenario.h"

namespace kith::sim {

// Found by chaos of seed 1000.
TEST_CASE("sim: what comes in while an edit is being written does not cover it on disk") {
  auto world = settled(310, 3);
  world->host(0).disk().set_pace(200ms, 0ms);
  const auto earlier = world->edit(1, CreateService{World::spec("web", 1, "nginx")});
  world->run_for(1ms);
  const auto later = world->edit(0, CreateService{World::spec("web", 2, "nginx")});
  within(*world, 2s, "both are answered", [&] { return earlier->done && later->done; });
  CHECK(earlier->result);
  CHECK(later->result);
  world->run_for(2s);
  const auto now = world->host(0).node().documents().find_any("service/web");
  REQUIRE(now != nullptr);
  CHECK(world->host(0).disk().version_of("service/web") == now->version);
  sound(*world);
}

// Whoever took the command may be gone for good in the next moment.
TEST_CASE("sim: what was acknowledged outlives the host that did") {
  const std::string padding(20'000, 'x');
  const std::string large =
      R"({"Name":"web","Labels":{"padding":")" + padding +
      R"("},"TaskTemplate":{"ContainerSpec":{"Image":"nginx"}},"Mode":{"Replicated":{"Replicas":1}}})";
  for (const std::string& spec : {World::spec("web", 1, "nginx"), large}) {
    auto world = settled(311, 3);
    const auto answer = world->edit(0, CreateService{spec});
    const Duration took = within(*world, 2s, "it is answered", [&] { return answer->done; });
    CHECK(took < 100ms);
    CHECK(answer->result);
    world->host(0).crash();
    within(*world, 10s, "it runs", [&] { return world->runs_exactly("web", 1); });
    sound(*world);
  }
}

TEST_CASE("sim: an edit does not wait for peers that are out of reach") {
  auto world = settled(312, 2);
  world->host(1).crash();
  const auto answer = world->edit(0, CreateService{World::spec("web", 1, "nginx")});
  within(*world, 1s, "it is answered", [&] { return answer->done; });
  CHECK(answer->result);
}

TEST_CASE("sim: the largest secret reaches every host, one that was away too") {
  auto world = settled(313, 4);
  world->host(3).crash();
  const std::string data(kMaxDataBytes / 3 * 4, 'A');
  const auto answer = world->edit(0, CreateData{DataKind::kSecret, "word", {}, data});
  const Duration took = within(*world, 2s, "it is answered", [&] { return answer->done; });
  CHECK(answer->result);
  CHECK(took < 500ms);
  const auto has_it = [&](size_t host) {
    return world->host(host).agent_up() &&
           world->host(host).node().documents().find("secret/word") != nullptr;
  };
  within(*world, 5s, "all who are here have it", [&] { return has_it(1) && has_it(2); });
  world->host(3).boot();
  world->start(3);
  within(*world, 30s, "who was away has it", [&] { return world->converged() && has_it(3); });
  sound(*world);
}

}  // namespace kith::sim
