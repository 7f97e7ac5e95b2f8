// When a standby takes over, and with which writes: docs/design/failover.md.

#include "base/json.h"
#include "copied.h"
#include "state/lifecycle.h"

namespace kith::sim {
namespace {

constexpr std::array kAutomatic = {"quorum", "hasty"};

size_t third_host(const Copied& at) {
  return 3 - at.first - at.second;
}

void set_cable(Copied& at, size_t host, bool plugged) {
  plugged ? at.world.net().heal_all() : (void)at.world.net().isolate(host, at.world.size());
  at.world.host(host).take([plugged](Node& node, Now now, NodeEffects& out) {
    node.overlay(LanFacts{{}, {}, !plugged}, now, out);
  });
}

/// The service has a floating address on a LAN, and the hosts reach each other over another link.
struct OnLan : Copied {
  OnLan(uint64_t seed, size_t hosts, const std::string& service, const char* port_mode)
      : Copied(seed, hosts, service) {
    for (size_t host = 0; host < hosts; ++host) plug(host, true);
    world.run_for(5s);
    Json spec = Json::parse(people::copied_spec(name, 2));
    spec["Labels"]["io.kith.floating-ip"] = "192.168.1.50";
    spec["EndpointSpec"]["Ports"] = {
        {{"TargetPort", 80}, {"PublishedPort", 80}, {"PublishMode", port_mode}}};
    const Node& node = world.host(0).node();
    const uint64_t index = index_of(node.documents(), service_key(name));
    const std::string id = node.catalog().services().at(name)->id;
    REQUIRE(world.ask(0, UpdateService{id, index, dump(spec)}).result);
    world.run_for(45s);
    REQUIRE(where() == std::vector{first});
  }

  void plug(size_t host, bool plugged) {
    const Ipv4 own{0xc0a80101 + static_cast<uint32_t>(host)};
    world.host(host).take([&](Node& node, Now now, NodeEffects& out) {
      node.overlay(LanFacts{{{own, 24, plugged ? Mac::of(own) : Mac{}}}, {}}, now, out);
    });
  }
  [[nodiscard]] bool stays_on(size_t host, Duration time) {
    return !world.run_until([&] { return where() != std::vector{host}; }, time);
  }
};

void crash_all(Copied& at) {
  for (size_t host = 0; host < at.world.size(); ++host) at.world.host(host).crash();
}

/// Runs until the primary has a write that its standby lacks.
void await_unsent_write(Copied& at) {
  within(at.world, 30s, "the standby lacks a write", [&] {
    return !at.data(at.first).within(at.copiers.disk(at.second).standbys.at(at.item));
  });
}

}  // namespace

TEST_CASE("sim: a host without Docker or a writable disk hands over, with its last writes") {
  for (const std::string service : kAutomatic)
    for (const bool docker : {true, false}) {
      CAPTURE(service);
      CAPTURE(docker);
      Copied at(920, 3, service);
      await_unsent_write(at);
      docker ? at.world.host(at.first).engine().stop_engine()
             : at.copiers.set_read_only(at.first, true);
      const Folder last = at.data(at.first);
      at.world.run_for(20s);
      CHECK(status_says(at.world, at.second, docker ? "Docker does not answer" : "read-only"));
      CHECK(at.world.host(at.second).engine().running().empty());
      at.comes_to(at.second, 25s);
      CHECK(last.within(at.data(at.second)));

      docker ? at.world.host(at.first).engine().start_engine()
             : at.copiers.set_read_only(at.first, false);
      at.world.run_for(60s);
      CHECK(at.where() == std::vector{at.second});
      CHECK_FALSE(at.lists_a_conflict(0));
    }
}

TEST_CASE("sim: a fenced host that recovers leaves the promotion alone") {
  Copied at(933, 3, "hasty");
  at.copiers.promotion_time = 60s;
  at.world.host(at.first).engine().stop_engine();
  at.world.run_for(40s);
  at.world.host(at.first).engine().start_engine();
  at.world.run_for(40s);
  CHECK(at.where().empty());
  at.comes_to(at.second, 30s);
  at.world.run_for(20s);
  CHECK_FALSE(at.lists_a_conflict(0));
}

TEST_CASE("sim: a host that has recovered does not go on refusing the service") {
  Copied at(932, 2, "hasty");
  FakeEngine& engine = at.world.host(at.first).engine();
  at.copiers.set_read_only(at.first, true);
  engine.exit(engine.running().front()->task_id, 1);
  at.comes_to(at.second, 45s);
  at.copiers.set_read_only(at.first, false);
  at.world.run_for(60s);
  const auto& refusals = at.world.host(at.second).node().catalog().refusals();
  CHECK(refusals.at(at.world.host(at.first).id()).empty());
}

TEST_CASE("sim: a service stays while it serves, and when only the application fails") {
  Copied at(921, 3, "quorum");
  FakeEngine& engine = at.world.host(at.first).engine();
  SUBCASE("Docker hangs") {
    engine.freeze();
    at.world.run_for(2min);
    CHECK(at.where() == std::vector{at.first});
    engine.thaw();
  }
  SUBCASE("the application keeps exiting") {
    for (int second = 0; second < 120; ++second) {
      for (const ContainerInfo* container : engine.running()) engine.exit(container->task_id, 1);
      at.world.run_for(1s);
    }
  }
  CHECK(at.world.host(at.second).engine().starts() == 0);
  CHECK(at.standbys() == std::vector{at.second});
}

TEST_CASE("sim: when both hosts are unfit no copy changes, and status names both causes") {
  Copied at(922, 2, "hasty");
  at.copiers.set_read_only(at.first, true);
  at.world.host(at.second).engine().stop_engine();
  const Copies before = at.copiers.disk(at.second).ledger;
  at.world.run_for(2min);
  CHECK(at.where() == std::vector{at.first});
  CHECK(at.copiers.disk(at.second).ledger == before);
  for (const size_t host : {at.first, at.second}) {
    CHECK(status_says(at.world, host, "cannot run it: its disk is read-only"));
    CHECK(status_says(at.world, host, ": its Docker does not answer"));
  }
  at.world.host(at.second).engine().start_engine();
  at.comes_to(at.second);
}

TEST_CASE("sim: an unfit host does not stop for a standby that is in a minority") {
  Copied at(935, 5, "hasty");
  for (size_t host = 0; host < 5; ++host)
    if (host != at.first && host != at.second) at.world.host(host).crash();
  at.world.run_for(20s);
  at.copiers.set_read_only(at.first, true);
  at.world.run_for(90s);
  CHECK(at.where() == std::vector{at.first});
}

TEST_CASE("sim: without a failover policy, a user moves a service off an unfit host") {
  Copied at(923, 2, "kept");
  await_unsent_write(at);
  SUBCASE("Docker is down") {
    at.world.host(at.first).engine().stop_engine();
  }
  SUBCASE("it runs on a read-only disk") {
    at.copiers.set_read_only(at.first, true);
  }
  at.world.run_for(60s);
  CHECK(at.world.host(at.second).engine().starts() == 0);
  CHECK(status_says(at.world, at.second, "kith move kept.1 " + at.world.host(at.second).name()));
  REQUIRE(at.move(at.second).result);
  at.comes_to(at.second);
  CHECK(at.data(at.first).within(at.data(at.second)));
}

TEST_CASE("sim: a standby from before a replacement takes over only at a user's word") {
  for (const std::string service : kAutomatic)
    for (const std::string choice : {"the new content", "the old content", "after a blackout"}) {
      CAPTURE(service);
      CAPTURE(choice);
      Copied at(934, 3, service);
      at.copiers.blocked = true;
      at.copiers.replace(at.first, at.item);
      const Folder replaced = at.data(at.first);
      at.world.run_for(1s);
      CHECK(status_says(at.world, third_host(at),
                        "is from before volume " + service + " was replaced"));
      at.world.host(at.first).crash();
      if (choice == "after a blackout") {
        crash_all(at);
        for (const size_t host : {at.second, third_host(at)}) at.reboot(host);
      }
      at.copiers.blocked = false;
      at.world.run_for(70s);
      REQUIRE(at.where().empty());
      CHECK(status_says(at.world, at.second,
                        "`kith move " + service + ".1 " + at.world.host(at.second).name() + "`"));
      CHECK(status_says(
          at.world, at.second,
          "To keep the new content, bring " + at.world.host(at.first).name() + " back"));
      const bool old = choice == "the old content";
      if (old) REQUIRE(at.move(at.second).result);
      if (!old) at.reboot(at.first);
      at.comes_to(old ? at.second : at.first, 45s);
      CHECK(replaced.within(at.data(at.where().front())) == !old);
    }
}

TEST_CASE("sim: a standby that has copied a replacement before the start may have half of it") {
  for (const int variant : {0, 1, 2, 3}) {
    CAPTURE(variant);
    const bool copied_again = variant % 2 == 1;
    const bool restarts = variant >= 2;
    Copied at(937, 3, "quorum");
    const auto set_spec = [&](const Json& spec) {
      const Node& node = at.world.host(at.first).node();
      const uint64_t index = index_of(node.documents(), service_key("quorum"));
      const std::string id = node.catalog().services().at("quorum")->id;
      REQUIRE(at.world.ask(at.first, UpdateService{id, index, dump(spec)}).result);
    };
    Json spec = Json::parse(people::copied_spec("quorum", 2));
    // Only a protected project keeps its standby while it is stopped.
    spec["Labels"]["com.docker.stack.namespace"] = "shop";
    spec["Labels"]["io.kith.protected"] = R"({"member":true,"added":{}})";
    set_spec(spec);
    at.world.run_for(30s);
    mark_stopped(spec, std::nullopt);
    set_spec(spec);
    at.world.run_for(30s);
    REQUIRE(at.where().empty());
    at.copiers.replace(at.first, at.item);
    at.world.run_for(5s);
    if (restarts) {
      at.world.host(at.first).kill_agent();
      at.world.start(at.first);
      at.world.run_for(15s);
    }
    at.copiers.blocked = !copied_again;
    mark_started(spec);
    set_spec(spec);
    at.comes_to(at.first);
    at.world.run_for(3s);
    at.world.host(at.first).crash();
    at.copiers.blocked = false;
    at.world.run_for(70s);
    CHECK(at.where() == (copied_again ? std::vector{at.second} : std::vector<size_t>{}));
    CHECK(status_says(at.world, at.second, "half of an archive") == !copied_again);
    at.reboot(at.first);
    at.comes_to(copied_again ? at.second : at.first, 45s);
  }
}

TEST_CASE("sim: a small replacement suspends the failover for one round") {
  Copied at(935, 3, "quorum");
  at.copiers.replace(at.first, at.item);
  const Folder replaced = at.data(at.first);
  at.world.run_for(2s);
  at.world.host(at.first).crash();
  at.comes_to(at.second, 10s);
  CHECK(replaced.within(at.data(at.second)));
}

TEST_CASE("sim: a primary that cannot run its replaced content names the move to the old one") {
  Copied at(936, 3, "quorum");
  at.world.host(third_host(at)).engine().stop_engine();  // so that it gets no other standby
  at.copiers.blocked = true;
  at.copiers.replace(at.first, at.item);
  at.world.run_for(1s);
  at.world.host(at.first).engine().stop_engine();
  at.world.run_for(70s);
  REQUIRE(at.where().empty());
  CHECK(status_says(at.world, at.second,
                    "`kith move quorum.1 " + at.world.host(at.second).name() + "`"));
  REQUIRE(at.move(at.second).result);
  at.comes_to(at.second, 30s);
}

TEST_CASE("sim: a shutdown of all hosts sends the last writes") {
  for (const std::string service : {"quorum", "hasty", "kept"})
    for (const Duration lead : {Duration{}, Duration{1s}}) {
      CAPTURE(service);
      Copied at(924, 3, service);
      at.world.host(at.second).leave(Leave::kShutdown);
      at.world.host(third_host(at)).leave(Leave::kShutdown);
      at.world.run_for(lead);
      at.world.host(at.first).leave(Leave::kShutdown);
      within(at.world, 15s, "all agents have ended", [&] { return at.world.live().empty(); });
      CHECK(at.where().empty());
      CHECK(at.data(at.first).within(at.copiers.disk(at.second).standbys.at(at.item)));
    }
}

TEST_CASE("sim: a standby that was down during the primary's shutdown does not take over") {
  Copied at(925, 3, "quorum");
  at.world.host(third_host(at)).engine().stop_engine();
  at.world.host(at.second).crash();
  at.world.run_for(6s);
  at.world.host(at.first).leave(Leave::kShutdown);
  within(at.world, 20s, "its agent has ended", [&] { return !at.world.host(at.first).agent_up(); });
  at.reboot(at.second);
  at.world.run_for(90s);
  CHECK(at.where().empty());
  at.world.start(at.first);
  at.comes_to(at.first, 40s);
}

TEST_CASE("sim: a shutdown right after an agent's restart waits for the tasks") {
  Copied at(927, 3, "moved", 1);
  at.world.host(at.first).kill_agent();
  at.world.start(at.first);
  at.world.host(at.first).leave(Leave::kShutdown);
  within(at.world, 40s, "its agent has ended", [&] { return !at.world.host(at.first).agent_up(); });
  CHECK(at.where().empty());
}

TEST_CASE("sim: a stopped agent hands over only what would fail over") {
  for (const std::string service : {"quorum", "hasty", "kept"}) {
    CAPTURE(service);
    Copied at(926, 3, service);
    at.world.host(at.first).leave(Leave::kAgentStop);
    within(at.world, 10s, "its agent has ended",
           [&] { return !at.world.host(at.first).agent_up(); });
    at.comes_to(service == "kept" ? at.first : at.second, 5s);
    if (service != "kept") CHECK(at.data(at.first).within(at.data(at.second)));
  }
}

TEST_CASE("sim: a standby that could not take the handover of a stopped agent does not take over") {
  Copied at(937, 3, "quorum");
  at.world.host(at.second).engine().stop_engine();
  at.world.run_for(2s);
  at.world.host(at.first).leave(Leave::kAgentStop);
  within(at.world, 30s, "its agent has ended", [&] { return !at.world.host(at.first).agent_up(); });
  at.world.host(at.second).engine().start_engine();
  at.world.run_for(90s);
  CHECK(at.where().empty());
  at.world.start(at.first);
  at.comes_to(at.first, 40s);
}

TEST_CASE("sim: a service runs on when both its agents are stopped at once") {
  for (Duration lead{}; lead < 2s; lead += 200ms) {
    CAPTURE(in_seconds(lead));
    Copied at(936, 2, "hasty");
    at.world.host(at.first).leave(Leave::kAgentStop);
    at.world.run_for(lead);
    at.world.host(at.second).leave(Leave::kAgentStop);
    within(at.world, 25s, "both agents have ended", [&] { return at.world.live().empty(); });
    CHECK(at.where().size() == 1);
  }
}

TEST_CASE("sim: after a long power cut of all hosts, the old holder gets time to return") {
  Copied at(927, 3, "quorum");
  crash_all(at);
  at.world.run_for(2h);
  at.reboot(at.second);
  at.reboot(third_host(at));
  at.world.run_for(27s);
  const std::string reason = "giving " + at.world.host(at.first).name() + " time to return";
  CHECK(std::ranges::count(at.world.tasks_of(at.second), reason, &TaskRecord::message) == 1);
  CHECK(at.where().empty());
  SUBCASE("it returns") {
    at.reboot(at.first);
    at.comes_to(at.first, 30s);
    CHECK_FALSE(at.lists_a_conflict(0));
  }
  SUBCASE("it stays down") {
    at.comes_to(at.second, 15s);
  }
}

TEST_CASE("sim: an eager primary may have served alone, so its last word does not count") {
  Copied at(934, 3, "hasty");
  for (const size_t host : {at.second, third_host(at)}) at.world.host(host).crash();
  at.world.run_for(11min);
  at.world.host(at.first).crash();
  for (const size_t host : {at.second, third_host(at)}) at.reboot(host);
  at.world.run_for(60s);
  CHECK(at.where().empty());
}

TEST_CASE("sim: after a reboot of the switch, the old holder gets time to return") {
  Copied at(928, 3, "quorum");
  for (size_t host = 0; host < 3; ++host) at.world.net().isolate(host, 3);
  at.world.run_for(60s);
  at.world.net().heal_all();
  at.world.net().isolate(at.first, 3);
  at.world.run_for(20s);
  CHECK(at.where().empty());
  at.world.net().heal_all();
  at.comes_to(at.first, 30s);
  CHECK_FALSE(at.lists_a_conflict(0));
}

TEST_CASE("sim: a host that has lost its link does not win over one that served") {
  Copied at(929, 2, "hasty");
  SUBCASE("the standby") {
    set_cable(at, at.second, false);
    at.world.run_for(60s);
    CHECK(at.where() == std::vector{at.first});
    set_cable(at, at.second, true);
    at.world.run_for(60s);
    CHECK(at.world.host(at.second).engine().starts() == 0);
  }
  SUBCASE("the primary") {
    set_cable(at, at.first, false);
    at.world.run_for(60s);
    CHECK(at.where().size() == 2);
    set_cable(at, at.first, true);
    at.world.run_for(60s);
    CHECK(at.where() == std::vector{at.second});
  }
}

TEST_CASE("sim: of two histories, one without writes loses") {
  Copied at(930, 2, "hasty");
  size_t writer = at.first;
  bool power_cut = true;
  SUBCASE("the promoted standby has none") {}
  SUBCASE("the primary that was cut off has none") {
    writer = at.second;
    power_cut = false;
  }
  at.copiers.idle = {at.first + at.second - writer};
  at.world.run_for(3s);
  at.world.net().isolate(at.first, 2);
  at.world.run_for(60s);
  REQUIRE(at.where().size() == 2);
  if (power_cut) crash_all(at);
  const Folder written = at.data(writer);
  at.world.net().heal_all();
  if (power_cut)
    for (const size_t host : {at.second, at.first}) at.reboot(host);
  at.world.run_for(60s);
  CHECK(at.where() == std::vector{writer});
  CHECK(written.within(at.data(writer)));
}

// Found by seed 992023 on two hosts.
TEST_CASE("sim: a handover that nobody heard of does not undo the failovers after it") {
  Copied at(937, 5, "hasty");
  people::set_availability(at.world, at.second, at.first, Availability::kDrain);
  within(at.world, 20s, "the source has closed its copy",
         [&] { return at.copiers.disk(at.first).ledger.at(at.item).role == CopyRole::kClosed; });
  at.world.host(at.first).crash();
  size_t holder = at.second;
  at.comes_to(holder);
  at.world.run_for(20s);
  SUBCASE("its successor serves") {}
  SUBCASE("a third host serves") {
    holder = at.standbys().at(0);
    at.world.host(at.second).crash();
    at.comes_to(holder);
    at.reboot(at.second);
    at.world.run_for(30s);
  }
  const Folder written = at.data(holder);
  at.reboot(at.first);
  at.world.run_for(60s);
  REQUIRE(at.where() == std::vector{holder});
  CHECK(at.world.host(holder).engine().starts() == 1);
  CHECK(written.within(at.data(holder)));
}

TEST_CASE("sim: an agent that was killed early in a handover leaves the service running") {
  Copied at(938, 2, "kept");
  at.world.host(at.first).leave(Leave::kStop);
  at.world.run_for(300ms);
  at.world.host(at.first).kill_agent();
  at.world.start(at.first);
  at.world.run_for(20s);
  CHECK(at.where() == std::vector{at.first});
  CHECK(at.world.host(at.first).engine().starts() == 1);
}

TEST_CASE("sim: a move restarts a service once, and its source is a standby at once") {
  for (const std::string service : kAutomatic) {
    CAPTURE(service);
    // With this seed no acknowledgement is lost around the second move, which would cost a scan.
    Copied at(932, 3, service);
    REQUIRE(at.move(at.second).result);
    at.comes_to(at.second);
    at.world.run_for(30s);
    CHECK(at.world.host(at.second).engine().starts() == 1);
    at.copiers.scan_time = 5min;
    REQUIRE(at.move(at.first).result);
    at.comes_to(at.first);
    at.world.host(at.first).crash();
    at.comes_to(at.second, 30s);
  }
}

TEST_CASE("sim: a primary that has lost its LAN hands over, with its last writes") {
  for (const auto& [service, mode] : {std::pair("quorum", "host"), std::pair("kept", "ingress")}) {
    CAPTURE(service);
    OnLan at(934, 3, service, mode);
    at.plug(at.first, false);
    CHECK(at.stays_on(at.first, 15s));
    await_unsent_write(at);
    const Folder last = at.data(at.first);
    at.comes_to(at.second, 30s);
    CHECK(last.within(at.data(at.second)));
    at.plug(at.first, true);
    CHECK(at.stays_on(at.second, 1min));
    CHECK_FALSE(at.lists_a_conflict(0));
  }
}

TEST_CASE("sim: a lost LAN moves nothing in vain") {
  OnLan at(935, 2, "kept", "host");
  SUBCASE("the switch reboots, and the primary's port is the last one back") {
    at.plug(at.first, false);
    at.plug(at.second, false);
    CHECK(at.stays_on(at.first, 2min));
    at.plug(at.second, true);
    CHECK(at.stays_on(at.first, 10s));
    at.plug(at.first, true);
    CHECK(at.stays_on(at.first, 1min));
  }
  SUBCASE("the cable is flaky") {
    for (int i = 0; i < 12; ++i) {
      at.plug(at.first, i % 2 != 0);
      CHECK(at.stays_on(at.first, 10s));
    }
  }
  SUBCASE("the standby cannot take over") {
    at.copiers.set_read_only(at.second, true);
    at.world.run_for(10s);
    at.plug(at.first, false);
    CHECK(at.stays_on(at.first, 2min));
    CHECK(status_says(at.world, at.second, "which has no working link"));
  }
  SUBCASE("a user has chosen the host without the link") {
    at.plug(at.second, false);
    at.world.run_for(5s);
    REQUIRE(at.move(at.second).result);
    at.comes_to(at.second);
    CHECK(at.stays_on(at.second, 2min));
  }
}

}  // namespace kith::sim
