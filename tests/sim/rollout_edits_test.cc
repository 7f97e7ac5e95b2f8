// Edits while an update fails, also on the other side of a partition: it ends, whichever wins.

#include "engine/rollout.h"
#include "scenario.h"

namespace kith::sim::rollout_edits_test {
namespace {

constexpr uint32_t kReplicas = 6;

const ServiceDoc& doc(const World& world, size_t host) {
  return *world.host(host).node().catalog().services().at("s1");
}

RolloutState state(const World& world, size_t host, const std::string& name = "s1") {
  const Catalog& catalog = world.host(host).node().catalog();
  const ServiceDoc& service = *catalog.services().at(name);
  return rollout_state(service, catalog.rollout_of(service), {});
}

bool ended_everywhere(const World& world) {
  const auto live = world.live();
  return std::all_of(live.begin(), live.end(), [&](size_t host) {
    const RolloutState is = state(world, host);
    return is != RolloutState::kUpdating && is != RolloutState::kRollbackStarted &&
           doc(world, host).rollout == doc(world, live[0]).rollout;
  });
}

/// Runs none of the first batch, which fails.
size_t bystander(const World& world) {
  const auto running = world.running();
  size_t host = world.size() - 1;
  const auto busy = [&](uint32_t index) { return running.at({"s1", index, {}})[0] == host; };
  while (host > 1 && (busy(1) || busy(2))) --host;
  return host;
}

Edit labelled(const World& world, size_t host) {
  auto edit = std::get<UpdateService>(*world.edit_of(host, "s1", {}, {}));
  edit.spec_json.insert(1, R"("Labels":{"colour":"red"},)");
  return edit;
}

Edit edit_of(const World& world, size_t host, const std::string& what) {
  if (what == "label") return labelled(world, host);
  if (what == "move") return MoveHome{{"s1", 1, {}}, world.host(host).id()};
  return *world.edit_of(host, "s1", kReplicas + 1, {});
}

}  // namespace

TEST_CASE("sim: an edit that leaves a failing update as it is, beside its rollback: it ends") {
  for (const char* what : {"scale", "label", "move"}) {
    for (size_t hosts = 4; hosts <= 8; hosts += 2) {
      auto world = settled(50 + hosts, hosts);
      REQUIRE(world->create(0, "s1", kReplicas, "image:1").result);
      within(*world, 5s, "it runs", [&] { return world->runs_exactly("s1", kReplicas); });
      world->run_for(10s);
      const size_t alone = bystander(*world);
      REQUIRE(world->set_image(0, "s1", "bad:1").result);
      within(*world, 1s, "it is known there",
             [&] { return doc(*world, alone).spec.image == "bad:1"; });
      world->net().partition({alone}, hosts);
      REQUIRE(doc(*world, alone).rollout.step == 0);
      REQUIRE(world->ask(alone, edit_of(*world, alone, what)).result);
      within(*world, 30s, "rolled back", [&] { return doc(*world, 0).rollout.step == 1; });
      world->net().rejoin({alone}, hosts);
      world->calm();
      within(*world, 120s, std::string(what) + ": an end",
             [&] { return ended_everywhere(*world); });
      world->run_for(120s);
      CHECK(ended_everywhere(*world));
      sound(*world);
    }
  }
}

TEST_CASE("sim: an update that is resumed after a long pause is tried at once") {
  auto world = settled(72, 4);
  const auto paused = [&] { return state(*world, 0, "s3") == RolloutState::kPaused; };
  REQUIRE(world->create(0, "s3", kReplicas, "image:1").result);
  within(*world, 5s, "it runs", [&] { return world->runs_exactly("s3", kReplicas); });
  REQUIRE(world->set_image(0, "s3", "bad:1").result);
  world->run_for(6min);  // the next try is minutes away
  REQUIRE(paused());
  REQUIRE(world->ask(0, *world->edit_of(0, "s3", {}, {})).result);
  REQUIRE_FALSE(paused());
  within(*world, 5s, "it has failed anew", paused);
  sound(*world);
}

TEST_CASE("sim: a part of the cluster does not roll a global service back for all") {
  const auto spec = [](const std::string& image) {
    return R"({"Name":"agent","TaskTemplate":{"ContainerSpec":{"Image":")" + image +
           R"("}},"Mode":{"Global":{}},"UpdateConfig":{"Parallelism":0,)"
           R"("FailureAction":"rollback","MaxFailureRatio":0.4}})";
  };
  auto world = settled(70, 6);
  const auto agent = [&](size_t host) -> const ServiceDoc& {
    return *world->host(host).node().catalog().services().at("agent");
  };
  REQUIRE(world->ask(0, CreateService{spec("a:1")}).result);
  within(*world, 5s, "one on each", [&] { return world->running_count("agent") == 6; });
  world->run_for(10s);
  world->host(4).engine().set_start_fault("no space left on device");
  auto edit = std::get<UpdateService>(*world->edit_of(0, "agent", {}, {}));
  edit.spec_json = spec("a:2");
  REQUIRE(world->ask(0, edit).result);
  within(*world, 1s, "it is known there",
         [&] { return agent(4).spec.image == "a:2" && agent(5).spec.image == "a:2"; });
  world->net().partition({4, 5}, 6);
  world->run_for(60s);
  const Catalog& catalog = world->host(4).node().catalog();
  const RolloutDoc* known = catalog.rollout_of(agent(4));
  REQUIRE(known != nullptr);
  CHECK(known->failed.size() == 1);  // one of two, one of six
  CHECK_FALSE(agent(4).rolled_back);
  world->host(4).engine().set_start_fault({});
  world->net().rejoin({4, 5}, 6);
  world->calm();
  within(*world, 120s, "completed", [&] {
    return std::ranges::all_of(world->live(), [&](size_t host) {
      const RolloutDoc* record = world->host(host).node().catalog().rollout_of(agent(host));
      return record != nullptr && record->ended && agent(host).spec.image == "a:2";
    });
  });
  world->run_for(60s);
  sound(*world);
}

TEST_CASE("sim: a host that comes back after a global service's update fails alone") {
  const auto spec = [](const std::string& image) {
    return R"({"Name":"agent","TaskTemplate":{"ContainerSpec":{"Image":")" + image +
           R"("}},"Mode":{"Global":{}},"UpdateConfig":{"Parallelism":1,)"
           R"("FailureAction":"rollback"},"Labels":{"io.kith.progress-deadline":"20s"}})";
  };
  auto world = settled(71, 4);
  REQUIRE(world->ask(0, CreateService{spec("a:1")}).result);
  within(*world, 5s, "one on each", [&] { return world->running_count("agent") == 4; });
  world->run_for(10s);
  world->host(2).crash();
  world->host(3).crash();
  world->run_for(10s);
  auto edit = std::get<UpdateService>(*world->edit_of(0, "agent", {}, {}));
  edit.spec_json = spec("a:2");
  REQUIRE(world->ask(0, edit).result);
  const auto agent = [&](size_t host) -> const ServiceDoc& {
    return *world->host(host).node().catalog().services().at("agent");
  };
  const auto known = [&] { return world->host(0).node().catalog().rollout_of(agent(0)); };
  within(*world, 60s, "through where it can be",
         [&] { return known() != nullptr && known()->stable.size() == 2; });
  CHECK_FALSE(known()->ended);
  world->run_for(30s);
  for (size_t late = 2; late < 4; ++late) {
    world->host(late).engine().set_start_fault("no space left on device");
    world->host(late).boot();
    world->start(late);
  }
  within(*world, 120s, "completed", [&] { return known() != nullptr && known()->ended; });
  world->run_for(60s);
  for (size_t host = 0; host < 4; ++host) {
    CHECK(agent(host).spec.image == "a:2");
    CHECK_FALSE(agent(host).rolled_back);
  }
  sound(*world);
}

}  // namespace kith::sim::rollout_edits_test
