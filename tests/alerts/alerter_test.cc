#include "base/rng.h"
#include "world.h"

namespace kith::alerts {
namespace {

const Event kBlogFailover{"failover/1", kFailover, "blog failed over", "", "h0"};

TEST_CASE("alerts: a power cut of the sender gives one message and one recovery") {
  for (const uint8_t hosts : std::array<uint8_t, 3>{2, 3, 7}) {
    World world(hosts);
    CHECK(world.writes <= 2 * hosts);  // what each has found out about the receiver
    world.cut_power(0);
    world.run(5s);
    world.hosts[1].events = {kBlogFailover};
    world.faults = {fault_named("web", Urgency::kAtOnce)};
    world.run(55s);
    world.faults.clear();
    world.hosts[1].events = {{"failover/2", kFailover, "wiki failed over", "", "h0"}};
    world.run(55s);
    CHECK(world.titles() == "");
    world.run(20s);
    CHECK(world.titles() == "h0 is down");
    CHECK(world.keys().size() == 3);

    world.start(0);
    world.faults = {fault_named("host/h0", Urgency::kPassing)};
    const int writes = world.writes;
    world.run(10min);
    CHECK(world.writes - writes <= hosts);
    CHECK(world.titles() == "h0 is down");
    world.faults.clear();
    world.run(10min);
    CHECK(world.titles() == "h0 is down|h0 is back");
  }
}

TEST_CASE("alerts: a host that is back is announced with what is still wrong") {
  World world(3);
  world.cut_power(0);
  world.run(5min);
  world.start(0);
  world.faults = {fault_named("web")};
  world.run(10min);
  CHECK(world.titles() == "h0 is down|web is broken");
  CHECK(world.got["phone"].at(1).text.find("h0 is back") != std::string::npos);
  world.cut_power(0);
  world.run(5min);
  world.start(0);
  world.run(10min);
  CHECK(world.titles().ends_with("|h0 is back, but not all is well"));
}

TEST_CASE("alerts: a recovery that is sent late does not call a host that is down resolved") {
  World world(3);
  world.cut_power(0);
  world.run(5min);
  world.start(0);
  world.hosts[0].uplink = world.hosts[1].uplink = world.hosts[2].uplink = false;
  world.run(2min);
  world.cut_power(0);
  world.hosts[1].uplink = world.hosts[2].uplink = true;
  world.run(30min);
  REQUIRE(world.got["phone"].size() > 1);
  std::string said;
  for (const Message& one : world.got["phone"]) said += one.text;
  CHECK(said.find("h0 was back, but is down again") != std::string::npos);
  CHECK(said.find("Resolved: h0") == std::string::npos);
}

TEST_CASE("alerts: a sender that dies during its request is replaced, and repeats nothing") {
  World world(3);
  world.faults = {fault_named("web")};
  world.run_until([&] { return !world.hosts[0].under_way.empty(); });
  world.cut_power(0);
  world.run(1min);
  CHECK(world.titles() == "web is broken");
  world.start(0);
  world.hosts[0].side = 1;
  world.run(20s);
  world.hosts[0].side = 0;
  world.run(10min);
  CHECK(world.titles() == "web is broken");
}

TEST_CASE("alerts: a degraded service that goes down is sent again, but not at each crash") {
  World world(3);
  Fault& web = world.faults.emplace_back(fault_named("web"));
  web.services = {"web"};
  const auto run = [&](bool down, std::chrono::seconds time) {
    web.down = down ? web.services : std::vector<std::string>();
    world.run(time);
  };
  for (const bool down : {false, true, false, true, false}) run(down, down ? 1min : 3min);
  CHECK(world.titles() == "web is broken");
  run(true, 3min);
  REQUIRE(world.titles() == "web is broken|web is down");
  CHECK(world.got["phone"][1].text.starts_with("web is down\nweb is broken\n"));
  for (size_t host = 0; host < 3; ++host) world.start(host);
  for (const bool down : {true, false, true}) run(down, 5min);
  CHECK(world.got["phone"].size() == 2);
  for (const bool down : {false, true}) run(down, 10min);
  CHECK(world.titles() == "web is broken|web is down|web is down");
}

TEST_CASE("alerts: a crash loop that is opened between two crashes is sent once") {
  World world(1);
  Fault& web = world.faults.emplace_back(fault_named("web"));
  web.services = web.down = {"web"};
  world.run(10s);
  web.urgency = Urgency::kAtOnce;
  web.down.clear();
  world.run(5s);
  web.down = web.services;
  world.run(10min);
  CHECK(world.titles() == "web is broken");
}

TEST_CASE("alerts: a dead host that is removed is not said to be back") {
  World world(3);
  world.cut_power(2);
  world.run(5min);
  world.hosts[2].removed = true;
  world.run(10min);
  REQUIRE(world.titles() == "h2 is down|h2 is no longer in the cluster");
  CHECK(world.got["phone"][1].status == Message::Status::kResolved);
  CHECK(world.got["phone"][1].text.find("in service") == std::string::npos);
}

TEST_CASE("alerts: a failover has the figure of lost writes, which only its new primary knows") {
  World world(3);
  world.cut_power(0);
  world.run(5s);
  Event inferred = kBlogFailover;
  inferred.details = "The last writes on h0 may be missing";
  world.events = {inferred};
  world.run(5s);
  world.hosts[2].events = {kBlogFailover};
  world.hosts[2].events[0].details = "Writes of the last 2 s on h0 may be missing";
  world.run(10min);
  REQUIRE(world.got["phone"].size() == 1);
  CHECK(world.got["phone"][0].text.find("the last 2 s") != std::string::npos);
}

TEST_CASE("alerts: a short outage is silent, but its failover is sent even after restarts") {
  World world(3);
  world.cut_power(0);
  world.run(5s);
  world.hosts[1].events = {kBlogFailover};
  world.run(30s);
  for (size_t host = 0; host < 3; ++host) world.start(host);
  world.run(10min);
  REQUIRE(world.titles() == "blog failed over");
  CHECK(world.got["phone"][0].text.find("h0 is up now") != std::string::npos);
}

TEST_CASE("alerts: an unplugged host takes back what it could not send") {
  for (uint8_t hosts = 2; hosts <= 3; ++hosts)
    for (auto away = 150s; away < 400s; away += 23s) {
      CAPTURE(away.count());
      World world(hosts);
      world.hosts[0].side = 1;
      world.hosts[0].uplink = false;
      world.run(away);
      world.hosts[0].uplink = true;
      world.run(20s);
      world.hosts[0].side = 0;
      world.run(90s);
      CHECK(world.titles() == "h0 is down|h0 is back");
      CHECK(world.delivery(1).waiting == 0);
    }
}

TEST_CASE("alerts: each side of a partition sends, and names the hosts that it reaches") {
  World world(3);
  world.hosts[0].side = 1;
  world.run(10min);
  REQUIRE(world.got["phone"].size() == 2);
  for (const Message& one : world.got["phone"])
    CHECK(one.text.ends_with(one.sender == "h0" ? "reaches no other host." : "reaches h2."));
  world.hosts[0].side = 0;
  world.run(10min);
  CHECK(world.keys() == std::map<std::string, int>{{"host/h0", 2}, {"host/h1", 2}, {"host/h2", 2}});
}

TEST_CASE("alerts: after a failed switch, one host's account is sent") {
  World world(3);
  for (int host = 0; host < 3; ++host) world.hosts[host].side = host;
  world.broken = {"phone"};
  world.run(10min);
  for (auto& host : world.hosts) host.side = 0;
  world.broken.clear();
  world.run(10min);
  CHECK(world.got["phone"].size() == 1);
}

TEST_CASE("alerts: a receiver's outage loses nothing, delays no other, and stops the heartbeat") {
  World world(3);
  world.receivers = {{"phone"}, {"chat", Format::kSlack}, {"watch", Format::kHeartbeat}};
  world.run(10min);
  CHECK(world.got["watch"].size() == 10);
  const int writes = world.writes;
  world.run(3h);
  CHECK(world.writes == writes);
  world.broken = {"phone"};
  world.faults = {fault_named("web")};
  world.run(4min);
  CHECK(world.delivery(2).error == "the server refused the connection, or is unreachable");
  world.got["watch"].clear();
  world.faults.clear();
  for (size_t host = 0; host < 3; ++host) world.start(host);
  world.run(1h);
  CHECK(world.writes - writes < 30);
  CHECK(world.got["watch"].empty());
  world.broken.clear();
  world.run(10min);
  CHECK(world.titles() == "Resolved: web is broken");
  CHECK(world.titles("chat") == "web is broken|Resolved: web is broken");
  CHECK(world.got["watch"].size() >= 4);
}

TEST_CASE("alerts: a host's own fault is sent although the host is half dead") {
  World world(3);
  world.receivers.push_back({"watch", Format::kHeartbeat});
  SUBCASE("no curl") {
    world.hosts[0].curl = false;
  }
  SUBCASE("no uplink") {
    world.hosts[0].uplink = world.hosts[1].uplink = false;
  }
  SUBCASE("full disk") {
    world.hosts[0].disk_full = true;
  }
  world.hosts[0].faults = {fault_named("disk")};
  world.run(10min);
  CHECK(world.titles() == "disk is broken");
  CHECK(world.got["watch"].size() == 10);
  CHECK(world.delivery(2).error == "");
}

TEST_CASE("alerts: a fault that is only hidden has no recovery") {
  World world(3);
  world.hosts[2].faults = {fault_named("disk")};
  world.faults = {fault_named("web")};
  world.run(5min);
  world.cut_power(2);
  world.faults = {fault_named("db")};
  world.faults[0].absorbed = {"web"};
  world.run(10min);
  CHECK(world.keys()["disk"] == 1);
  CHECK(world.keys()["web"] == 1);
  world.hosts[2].removed = true;
  world.run(5min);
  CHECK(world.keys()["disk"] == 2);
}

TEST_CASE("alerts: a reminder comes after a day, despite clock steps and restarts") {
  World world(1);
  world.faults = {fault_named("web")};
  for (const int64_t days : {400, -800, 400}) {
    world.run(5min);
    world.hosts[0].clock_ms += days * 86'400'000;
  }
  world.run(12h);
  world.start(0);
  world.run(11h);
  CHECK(world.titles() == "web is broken");
  world.run(2h);
  CHECK(world.titles() == "web is broken|Reminder: web is broken");
}

TEST_CASE("alerts: a fault with a new consequence is sent again") {
  World world(2);
  world.faults = {fault_named("disk")};
  world.run(5min);
  world.faults[0].services = {"web"};
  world.run(20min);
  CHECK(world.titles() == "disk is broken|disk is broken");
  for (const std::string project : {"blog", "wiki"}) {
    world.faults[0].symptoms.push_back({"snapshot_failed", project, project});
    world.run(5min);
  }
  REQUIRE(world.got["phone"].size() == 4);
  CHECK(world.got["phone"][3].text.starts_with("disk is broken\nwiki\nblog\n"));
}

TEST_CASE("alerts: a message says which other faults last, and which are recovering") {
  World world(2);
  world.faults = {fault_named("web")};
  world.run(5min);
  world.faults = {{.key = "host/h0",
                   .code = "docker_down",
                   .title = "no Docker",
                   .host = "h0",
                   .urgency = Urgency::kAtOnce}};
  world.run(5s);
  world.events = {kBlogFailover};
  world.run(5min);
  const std::vector<Message>& got = world.got["phone"];
  REQUIRE(world.keys()["failover/1"] == 1);
  CHECK(got[1].text.find("Recovering: [web is broken]") != std::string::npos);
  CHECK(got.back().text.find("Still open: [no Docker]") != std::string::npos);
  CHECK(got.back().others_open);
  for (const Message& one : got) CHECK(one.text.find("is up now") == std::string::npos);
}

TEST_CASE("alerts: a flapping host is reported, but only a few times") {
  for (const auto period : {7s, 20s, 60s, 300s}) {
    CAPTURE(period.count());
    World world(3);
    for (auto time = 0s; time < 1h; time += 2 * period) {
      world.cut_power(0);
      world.run(period);
      world.start(0);
      world.run(period);
    }
    CHECK(world.got["phone"].size() >= 1);
    CHECK(world.got["phone"].size() <= 5);
    world.run(15min);
    CHECK(world.titles().ends_with("h0 is back"));
  }
}

TEST_CASE("alerts: crash loops and rollbacks do not wait, and a new receiver gets what lasts") {
  World world(3);
  world.faults = {fault_named("web", Urgency::kAtOnce), fault_named("copy", Urgency::kPassing)};
  world.events = {{"rollback/db", kRolledBack, "db was rolled back"}};
  world.run(15s);
  CHECK(world.keys().size() == 2);
  world.receivers.push_back({"chat"});
  world.run(30min);
  CHECK(world.titles() == "web is broken");
  CHECK(world.keys("chat") == std::map<std::string, int>{{"web", 1}});
}

TEST_CASE("alerts: hundreds of faults fit a few messages, and leave room for a dead host") {
  World world(2);
  world.receivers.push_back({"chat", Format::kSlack});
  for (int i = 0; i < 300; ++i)
    world.faults.emplace_back(fault_named(std::string(60, 'a') + std::to_string(i)))
        .symptoms.resize(3, {"broken", "", std::string(900, '"')});
  world.run(3min);
  world.cut_power(0);
  world.run(3min);
  for (const auto& [receiver, bytes] :
       std::map<std::string, size_t>{{"phone", 4096}, {"chat", 2000}}) {
    CHECK(world.got[receiver].size() <= 5);
    CHECK(world.keys(receiver).size() == Tracker::kMaxFaults + 2);
    CHECK(world.keys(receiver)[kTooManyFaults] == 1);
    CHECK(world.keys(receiver)["host/h0"] == 1);
    for (const Message& one : world.got[receiver]) CHECK(one.text.size() < bytes);
  }
}

TEST_CASE("alerts: a receiver that stays broken blocks no other, and old news stays old") {
  World world(2);
  world.receivers.push_back({"chat"});
  world.broken = {"chat"};
  world.faults = {fault_named("web", Urgency::kAtOnce)};
  world.run(1min);
  world.cut_power(0);
  world.faults.clear();
  for (int batch = 0; batch < 10; ++batch) {
    for (int i = 0; i < 25; ++i)
      world.hosts[1].events.push_back({std::to_string(batch * 25 + i), kRolledBack, "rolled back"});
    world.run(20s);
  }
  world.start(0);
  world.run(2min);
  CHECK(world.keys().size() == 252);
  CHECK(world.keys()["web"] == 2);
  CHECK(world.hosts[1].stored.incidents.size() <= Alerter::kMaxDone + Tracker::kMaxUnfinished);
}

TEST_CASE("alerts: under random faults every event arrives, and every alert is resolved") {
  for (uint64_t seed = 0; seed < 20; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    World world(static_cast<uint8_t>(2 + seed % 3));
    std::vector<std::string> events;
    for (int step = 0; step < 20; ++step) {
      const size_t index = rng.below(world.hosts.size());
      World::Machine& host = world.hosts[index];
      rng.below(3) == 0 ? world.cut_power(index) : world.start(index);
      host.side = rng.below(4) == 0 ? 1 : 0;
      host.uplink = rng.below(3) != 0;
      host.clock_ms += (static_cast<int64_t>(rng.below(3)) - 1) * 86'400'000;
      world.faults = {fault_named("f" + std::to_string(rng.below(2)))};
      if (host.agent && rng.below(3) == 0)
        host.events = {
            {events.emplace_back(std::to_string(step)), kFailover, "failover", "", "h0"}};
      world.run(1s * (1 + rng.below(200)));
    }
    world.faults.clear();
    for (size_t i = 0; i < world.hosts.size(); ++i) {
      world.start(i);
      world.hosts[i].side = 0;
      world.hosts[i].uplink = true;
    }
    world.run(1min);
    world.run_until([&] {
      return std::ranges::all_of(merged(world.hosts[0].disk), [](const auto& one) {
        return one.second.state == Incident::State::kDone;
      });
    });
    for (const std::string& key : events) CHECK(world.keys()[key] >= 1);
    std::map<std::string, Message::Status> last;
    for (const Message& one : world.got["phone"])
      for (const Message::Item& item : one.items) last[item.id.key] = item.status;
    for (const auto& one : last) CHECK_MESSAGE(one.second != Message::Status::kFiring, one.first);
  }
}

}  // namespace
}  // namespace kith::alerts
