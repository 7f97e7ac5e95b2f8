#include "copied.h"

namespace kith::sim::policy_change {
namespace {

void set_policy(Copied& c, size_t host, bool majority, const std::string& image = "nginx:1") {
  std::string spec = people::copied_spec(c.name, 2, 1, image);
  const std::string label = R"(,"io.kith.failover":"majority")";
  if (const size_t at = spec.find(label); at != std::string::npos) spec.erase(at, label.size());
  if (majority) spec.insert(spec.find('}'), label);
  spec.insert(1, R"("UpdateConfig":{"FailureAction":"rollback"},)");
  auto update = c.world.edit_of(host, c.name, {}, {});
  std::get<UpdateService>(*update).spec_json = spec;
  REQUIRE(c.world.ask(host, *update).result);
}

bool changing(const Copied& c, size_t host) {
  return c.world.host(host).node().catalog().services().at(c.name)->policy_change != 0;
}

bool guarded(const Copied& c) {
  return c.world.host(c.first).engine().running().at(0)->run_until != kNever;
}

}  // namespace

TEST_CASE("sim: a policy changes to and from majority with one restart each") {
  Copied c(5101, 3, "kept");
  const uint64_t starts = c.world.host(c.first).engine().starts();
  uint64_t changes = 0;
  for (const bool majority : {true, false, true}) {
    set_policy(c, c.second, majority);
    within(c.world, 10s, "all have confirmed", [&] { return !changing(c, c.second); });
    c.world.run_for(40s);
    REQUIRE(c.where() == std::vector{c.first});
    CHECK(guarded(c) == majority);
    CHECK(c.world.host(c.first).engine().starts() == starts + ++changes);
  }
  c.world.host(c.first).crash();
  c.comes_to(c.second, 30s);
}

TEST_CASE("sim: a policy that the primary has not heard of promotes no standby") {
  Copied c(5102, 5, "kept");
  c.world.net().partition({c.first}, c.world.size());
  c.world.run_for(15s);
  set_policy(c, c.second, true);
  c.world.run_for(90s);
  CHECK(c.where() == std::vector{c.first});
  CHECK(changing(c, c.second));
  c.world.net().heal_all();
  c.world.run_for(60s);
  CHECK_FALSE(changing(c, c.second));
  CHECK(guarded(c));
}

TEST_CASE("sim: a policy that the standby has not heard of keeps the lease") {
  Copied c(5103, 3, "quorum");
  c.world.net().partition({c.first}, c.world.size());
  set_policy(c, c.first, false);
  CHECK_FALSE(c.world.run_until([&] { return c.where().size() > 1; }, 60s));
  CHECK(c.where() == std::vector{c.second});
}

TEST_CASE("sim: a policy is rolled back with a failed update") {
  Copied c(5104, 3, "kept");
  FakeEngine& engine = c.world.host(c.first).engine();
  set_policy(c, c.first, true);
  within(c.world, 10s, "it is leased", [&] { return !engine.running().empty() && guarded(c); });
  engine.exit(engine.running().at(0)->task_id, 1);
  c.world.run_for(60s);
  CHECK_FALSE(changing(c, c.first));
  CHECK_FALSE(guarded(c));
}

}  // namespace kith::sim::policy_change
