#include "world.h"

namespace kith::alerts {
namespace {

using Proof = Access::Proof;

/// As `kith alerts add` on the first host stores it.
void add_tested(World& world, const std::string& id) {
  world.receivers[0].id = id;
  world.receivers[0].tested_by = world.hosts[0].host.id.hex();
}

/// Since the last call, sorted.
std::string test_senders(World& world) {
  std::multiset<std::string> names;
  for (const Message& one : std::exchange(world.got["phone"], {}))
    if (one.status == Message::Status::kTest) names.insert(one.sender);
  std::string out;
  for (const std::string& name : names) out += name + " ";
  return out;
}

TEST_CASE("alerts: each other host tests a new receiver once, also one that comes later") {
  World world(3);
  CHECK(world.access(1).proof == Proof::kConnected);
  CHECK(test_senders(world) == "");
  world.cut_power(1);
  add_tested(world, "first");
  world.run(20s);
  CHECK(test_senders(world) == "h2 ");
  CHECK(world.access(0).proof == Proof::kDelivered);
  CHECK(world.access(1).proof == Proof::kNone);
  world.start(1);
  world.run(1min);
  CHECK(test_senders(world) == "h1 ");
  for (size_t host = 0; host < 3; ++host) world.start(host);
  world.run(5h);
  CHECK(test_senders(world) == "");
  add_tested(world, "second");
  world.run(20s);
  CHECK(test_senders(world) == "h1 h2 ");
}

TEST_CASE("alerts: the hosts of a large cluster only probe a new receiver") {
  World world(Tester::kMaxTesters + 1);
  add_tested(world, "first");
  world.run(1min);
  CHECK(test_senders(world) == "");
  CHECK(world.access(1).proof == Proof::kConnected);
}

TEST_CASE("alerts: a host that cannot deliver is known until it can") {
  for (const bool banned : {false, true}) {
    CAPTURE(banned);
    World world(3);
    world.hosts[1].banned = banned;
    world.hosts[1].uplink = banned;
    add_tested(world, "first");
    world.run(20s);
    const int writes = world.writes;
    world.run(3h);
    CHECK(world.access(1).last.error.find(banned ? "403" : "unreachable") != std::string::npos);
    CHECK(world.delivery(2).error == "");
    CHECK(world.writes == writes);
    CHECK(test_senders(world) == "h2 ");
    world.hosts[1].banned = false;
    world.hosts[1].uplink = true;
    world.run(6min);
    CHECK(world.access(1) == Access{"first", Proof::kDelivered});
    CHECK(test_senders(world) == "h1 ");
  }
}

TEST_CASE(
    "alerts: a route that is lost later is noticed without an alert, and stops the heartbeat") {
  World world(2);
  world.receivers.push_back({"watch", Format::kHeartbeat});
  world.hosts[0].uplink = false;
  world.run(61min);
  CHECK(!world.access(0).last.accepted());
  CHECK(world.delivery(1).error == "");
  world.broken = {"phone"};
  world.run(61min);
  CHECK(world.delivery(1).error != "");
  world.got["watch"].clear();
  world.run(10min);
  CHECK(world.got["watch"].empty());
  world.broken.clear();
  world.run(10min);
  CHECK(!world.got["watch"].empty());
  CHECK(world.got["phone"].empty());
}

TEST_CASE("alerts: if a probe reaches only a proxy, one test decides") {
  World world(1);
  world.proxy = World::Proxy::kNoServer;
  world.run(61min);
  CHECK(world.delivery(0).error == "the server answered HTTP 502");
  world.proxy = World::Proxy::kAll;
  world.run(6min);
  CHECK(world.delivery(0).error == "");
  CHECK(test_senders(world) == "h0 ");

  world.proxy = World::Proxy::kOnlyItsPath;
  world.run(3h);
  world.start(0);
  world.run(3h);
  CHECK(world.access(0).last.accepted());
  CHECK(test_senders(world) == "h0 ");
}

TEST_CASE("alerts: a host's death is sent if any one survivor can deliver") {
  for (size_t dead = 0; dead < 4; ++dead)
    for (size_t able = 0; able < 4; ++able) {
      if (able == dead) continue;
      World world(4);
      for (size_t host = 0; host < 4; ++host) {
        world.hosts[host].uplink = host == able || host == dead || host % 2 == 0;
        world.hosts[host].banned = host != able && host != dead;
      }
      add_tested(world, "first");
      world.run(10min);
      world.cut_power(dead);
      world.run(4min);
      CHECK(world.keys() == std::map<std::string, int>{{"host/h" + std::to_string(dead), 1}});
    }
}

TEST_CASE("alerts: a throttled heartbeat is a failure only if that goes on") {
  Alerter alerter({});
  const NodeId self{{1}};
  const Facts facts{{"home", self, {{self, "h0"}}, {{"watch", Format::kHeartbeat}}}};
  for (uint32_t beat = 0; beat <= Alerter::kMaxThrottled; ++beat) {
    CHECK(alerter.record().attempts.empty());
    const Now now{Instant(1min * beat), {}};
    const Request request = alerter.tick(facts, now).at(0);
    alerter.answered(request, curl_outcome(request, 0, "OK (rate limited)\n200"), now);
  }
  CHECK(alerter.record().attempts.at("watch").answer == "OK (rate limited)");
}

}  // namespace
}  // namespace kith::alerts
