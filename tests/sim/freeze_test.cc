// The short lease of services with standby copies: docs/design/failover.md#leases.

#include "copied.h"
#include "lease/lease.h"
#include "state/lease_label.h"

namespace kith::sim::freezing {
namespace {

/// `quorum` and `peer`, which write to one volume.
struct Pair : Copied {
  explicit Pair(uint64_t seed, size_t hosts = 3) : Copied(seed, hosts, "quorum") {
    REQUIRE(world.ask(0, CreateService{people::copied_spec("peer", 2)}).result);
    world.run_for(25s);
    REQUIRE(engine().running().size() == 2);
  }
  FakeEngine& engine() { return world.host(first).engine(); }
  /// The deadline of each container is within one renewal of that of such a lease.
  bool leased_for(Duration length) {
    return !engine().running().empty() &&
           std::ranges::all_of(engine().running(), [&](const ContainerInfo* one) {
             const Duration left = one->run_until - world.host(first).now().mono;
             return left <= lease_run(length) &&
                    left > lease_run(length) - 2 * renewal_interval(length);
           });
  }
  bool notes(std::string_view text) const {
    return std::ranges::any_of(
        world.host(first).node().status(world.host(first).now()).notes,
        [&](const std::string& note) { return note.find(text) != note.npos; });
  }
  Answer change_peer(const std::string& after, const std::string& more, uint32_t replicas = 1) {
    auto update = world.edit_of(first, "peer", {}, {});
    std::string& spec = std::get<UpdateService>(*update).spec_json =
        people::copied_spec("peer", 2, replicas);
    spec.insert(spec.find(after) + after.size(), more);
    return world.ask(first, *update);
  }
  Answer label(const std::string& lease) {
    return change_peer(R"("Labels":{)", R"("io.kith.lease":")" + lease + R"(",)");
  }
  void stop_agent(size_t host) {
    world.host(host).take([](Node& node, Now now, NodeEffects& out) { node.stop(now, out); });
    within(world, 100ms, "the agent has stopped", [&] { return !world.host(host).agent_up(); });
  }
  void restart(size_t host, Duration away = 500ms) {
    stop_agent(host);
    world.run_for(away);
    world.start(host);
    world.run_for(1s);
  }
  void switch_off(Duration time) {
    for (size_t host = 0; host < world.size(); ++host) world.net().partition({host}, world.size());
    world.run_for(time);
  }
};

}  // namespace

TEST_CASE("sim: a short lease fails a set over within five seconds") {
  for (uint64_t seed = 5110; seed < 5113; ++seed) {
    Pair c(seed);
    CHECK(c.leased_for(4s));
    c.world.run_for(seed % 3 * 170ms);
    c.world.host(c.first).crash();
    within(c.world, 5s, "both run on the standby",
           [&] { return c.world.host(c.second).engine().running().size() == 2; });
  }
}

TEST_CASE("sim: a short lease outlasts a switch that is off, and ignores failed probes") {
  Pair c(5120);
  const uint64_t starts = c.engine().starts();
  const std::string task = c.engine().running().at(0)->task_id;
  for (const Duration off : {5s, 30s, 120s}) {
    c.switch_off(off);
    CHECK(c.engine().running().empty());
    c.engine().set_health(task, Health::kUnhealthy);
    c.world.net().heal_all();
    c.world.net().partition({c.first}, 3);
    c.world.run_for(20s);
    c.world.net().heal_all();
    within(c.world, 1s, "one thaws", [&] { return !c.engine().running().empty(); });
    CHECK(c.engine().running().size() == 2);
    c.world.run_for(30s);
    if (off != 120s) c.engine().set_health(task, Health::kHealthy);
    CHECK(c.engine().starts() == starts);
  }
  within(c.world, 11min, "a task that never passes again is replaced",
         [&] { return c.engine().starts() == starts + 1; });
}

TEST_CASE("sim: a short lease is not thawed after another holder, even a forgotten one") {
  Pair c(5130, 5);
  const std::string task = c.engine().running().at(0)->task_id;
  c.world.net().partition({c.first}, 5);
  c.comes_to(c.second);
  // A bare majority may have granted the lease. Without a renewal, too few would remember it, and
  // the old term would end only after LeaseAsker::kDoubt.
  c.world.run_for(renewal_interval(4s) + 100ms);
  c.world.host(c.second).crash();
  SUBCASE("the voters remember") {}
  SUBCASE("they have restarted") {
    for (size_t host = 0; host < 5; ++host)
      if (host != c.first && host != c.second) c.restart(host);
  }
  c.world.run_for(63s);  // gossip to the dead is slow by then, so the voters answer first
  REQUIRE(c.engine().containers().at(task).fenced);
  c.world.net().heal_all();
  within(c.world, 5s, "it is killed", [&] { return !c.engine().containers().contains(task); });
  CHECK(c.world.story().find("no majority of its voters confirms its lease") != std::string::npos);
}

TEST_CASE("sim: a short lease survives restarts of all agents without a freeze") {
  Pair c(5140);
  const uint64_t starts = c.engine().starts();
  c.restart(c.first, 12s);
  c.world.run_for(25s);
  for (size_t i = 1; i <= 6; ++i) c.restart((c.first + i) % 3);
  c.world.run_for(25s);
  c.world.host(c.first).kill_agent();
  c.world.run_for(1500ms);
  c.world.start(c.first);
  c.world.run_for(25s);
  CHECK(c.leased_for(4s));
  c.world.host(c.second).crash();
  c.world.run_for(5s);
  c.restart(3 - c.first - c.second, 10s);
  c.world.run_for(25s);
  CHECK(c.engine().fences() == 0);
  CHECK(c.engine().starts() == starts);
}

TEST_CASE("sim: a short lease of one member promotes no standby") {
  Pair c(5150);
  REQUIRE(c.change_peer("{", "", 0).result);
  c.world.run_for(10s);
  c.stop_agent(c.first);
  auto update = c.world.edit_of(c.second, "peer", {}, {});
  std::get<UpdateService>(*update).spec_json = people::copied_spec("peer", 2);
  REQUIRE(c.world.ask(c.second, *update).result);
  within(c.world, 30s, "the standby starts",
         [&] { return !c.world.host(c.second).engine().running().empty(); });
  CHECK(c.engine().running().empty());
}

TEST_CASE("sim: a short lease gets longer, and status says why") {
  Pair c(5160);
  Duration length = kLeaseTime;
  std::string why;
  SUBCASE("a label of one member") {
    CHECK(c.label("soon").error.value().message.ends_with("from 2s to 20s"));
    CHECK(c.label("1s").error.value().message.ends_with("shortest safe value is 2s"));
    REQUIRE(c.label("9s").result);
    length = 9s;
  }
  SUBCASE("stalls") {
    for (int i = 0; i < 3; ++i) {
      c.world.host(c.first).freeze();
      c.world.run_for(2s);
      c.world.host(c.first).thaw();
      c.world.run_for(10s);
    }
    length = 8s, why = "has often stalled";
  }
  SUBCASE("the host's network") {
    REQUIRE(c.change_peer(R"("TaskTemplate":{)", R"("Networks":[{"Target":"host"}],)").result);
    why = "peer uses the host's network";
  }
  SUBCASE("shared storage") {
    for (size_t host = 0; host < 3; ++host)
      c.world.host(host).engine().storage().put({StorageItem::Kind::kPath, "/nfs"},
                                                Presence::kShared);
    REQUIRE(
        c.change_peer(R"("Mounts":[)", R"({"Type":"bind","Source":"/nfs","Target":"/n"},)").result);
    why = "is shared storage";
  }
  SUBCASE("a slow network") {
    for (size_t a = 0; a < 3; ++a)
      for (size_t b = 0; b < 3; ++b) c.world.net().quality(a, b).delay = 140ms;
    c.world.run_for(60s);
    CHECK(c.label("3s").error.value().message.ends_with("shortest safe value is 5s"));
    length = 5s, why = "slow to reach";
  }
  SUBCASE("no freezer") {
    why = c.world.host(c.first).fence_fault = "it has no freezer";
    c.restart(c.first);
  }
  c.world.run_for(30s);
  CHECK(c.leased_for(length));
  CHECK(c.engine().running().at(0)->freezes == (length < kLeaseTime));
  CHECK((why.empty() ? !c.notes("lease") : c.notes(why)));
}

TEST_CASE("sim: a short lease needs a short lag") {
  Pair c(5164);
  c.copiers.scan_time = 25s;
  c.copiers.kill(c.second);
  within(c.world, 20s, "the lease is long", [&] { return c.leased_for(kLeaseTime); });
  CHECK(c.notes("its standby lags"));
  within(c.world, 60s, "it is short again", [&] { return c.leased_for(4s); });
}

TEST_CASE("sim: a short lease follows a stopping one without a restart") {
  Pair c(5165);
  const uint64_t starts = c.engine().starts();
  for (const bool freezes : {false, true}) {
    c.world.host(c.first).fence_fault = freezes ? "" : "it has no freezer";
    c.restart(c.first);
    c.world.run_for(30s);
    CHECK(c.leased_for(freezes ? 4s : kLeaseTime));
  }
  CHECK(c.engine().starts() == starts);
}

TEST_CASE("sim: a short lease under a watchdog that only kills restarts in place") {
  Pair c(5170);
  c.engine().set_old_guard(true);
  c.switch_off(10s);
  CHECK(c.engine().running().empty());
  c.world.net().heal_all();
  within(c.world, 20s, "both run again", [&] { return c.engine().running().size() == 2; });
}

}  // namespace kith::sim::freezing
