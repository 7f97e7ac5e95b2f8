// The driver on a host of its own, against what others do to it: traffic_driver.h.

#include <doctest/doctest.h>

#include <linux/capability.h>
#include <sys/fsuid.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdlib>

#include "overlay/nat/conntrack.h"
#include "overlay/nat/host_firewall.h"
#include "overlay/nat/traffic_driver.h"
#include "overlay/netlink/bridge_settings.h"
#include "small_net.h"

namespace kith::test::traffic_driver_test {
namespace {

constexpr Duration kPatience = std::chrono::seconds(20);
const Ipv4 kVip = *Ipv4::parse("10.210.255.7");
const Ipv4 kA1 = *Ipv4::parse("10.210.1.10");
const Ipv4 kB1 = *Ipv4::parse("10.210.2.10");

/// The service and its port 8080 on these, as host A sees it.
Ruleset rules(const std::vector<Ipv4>& replicas, const std::set<Ipv4>& suspects = {}) {
  TrafficFacts out;
  out.bridges = {{"kbr0", *Ipv4Prefix::parse("10.210.0.0/16"), false, true}};
  out.ingress = "kbr0";
  std::vector<Backend> backends;
  for (const Ipv4 address : replicas) {
    backends.push_back({address, address == kA1});
    backends.back().suspect = suspects.contains(address);
  }
  out.services = {{kVip, backends}};
  out.ports = {{{PortProtocol::kTcp, 8080}, 80, backends},
               {{PortProtocol::kUdp, 8080}, 80, backends}};
  return ruleset_of(out);
}

bool on_a(const std::string& command) {
  return std::system(("ip netns exec A sh -c '" + command + "' > /dev/null 2>&1").c_str()) == 0;
}

/// A host whose firewall lets nothing pass to bridges yet, and whose bridges are as Docker makes
/// them.
void bare(SmallNet& net) {
  sh("ip netns exec A iptables -F DOCKER-USER && ip -n A link set kbr0 type bridge "
     "nf_call_iptables 0 && ip netns exec A bridge link set dev va1 hairpin off && "
     "ip netns exec A sysctl -qw net.ipv4.conf.kbr0.route_localnet=0");
  for (const char* name : {"a1", "b1"}) net.serve(name, 80);
}

/// Of this thread, and of those that it begins.
void administer(bool may) {
  __user_cap_header_struct head{_LINUX_CAPABILITY_VERSION_3, 0};
  __user_cap_data_struct data[2] = {};
  REQUIRE(syscall(SYS_capget, &head, data) == 0);
  constexpr uint32_t kBit = 1U << CAP_NET_ADMIN;
  data[0].effective = may ? data[0].effective | kBit : data[0].effective & ~kBit;
  REQUIRE(syscall(SYS_capset, &head, data) == 0);
}

/// On host A. A socket belongs to the file system user of the thread that opens it.
void serve_as(SmallNet& net, uid_t user, uint16_t port) {
  net.serve("A", port, [user] { setfsuid(user); });
}

/// `stored`: the service was known when the agent started.
Ruleset reserving(Ruleset rules, bool stored) {
  rules.reserved = {{PortProtocol::kTcp, 8080}, {PortProtocol::kUdp, 8080}};
  if (stored) rules.reserved_at_start = rules.reserved;
  return rules;
}

void settle(Loop& loop, TrafficDriver& driver, Ruleset rules) {
  driver.want(std::move(rules));
  REQUIRE(loop.run_until([&] { return driver.settled(); }, kPatience));
}

void run_on_a(const std::function<void(Loop&, TrafficDriver&)>& body) {
  in_namespace("A", [&] {
    Loop loop;
    std::string said;
    TrafficDriver driver(
        loop, false, [&](const TrafficDriver::State& now) { said += now.fault + now.shortcut; });
    body(loop, driver);
    CHECK(said.empty());
  });
}

}  // namespace

TEST_SUITE_BEGIN("kernel");

TEST_CASE("traffic: bridges, firewall and rules are made, and nothing of it is left") {
  SmallNet net;
  bare(net);
  run_on_a([&](Loop& loop, TrafficDriver& driver) {
    settle(loop, driver, rules({kA1}));
    CHECK(ask_tcp("X", "10.98.0.1", 8080) == "a1 10.98.0.3");
    CHECK(ask_tcp("A", "127.0.0.1", 8080) == "a1 10.210.1.1");
    CHECK(ask_tcp("a1", "10.210.255.7", 80) == "a1 10.210.1.1");
    settle(loop, driver, rules({kB1}));
    CHECK(ask_tcp("X", "10.98.0.1", 8080) == "b1 10.210.1.1");

    settle(loop, driver, {});
    CHECK_FALSE(on_a("nft list ruleset | grep -i kith"));
  });
}

TEST_CASE("traffic: a host whose kernel takes no rules says that it leads nowhere, and why") {
  SmallNet net;
  bare(net);
  in_namespace("A", [&] {
    Loop loop;
    std::vector<TrafficDriver::State> told;
    administer(false);
    {
      TrafficDriver driver(loop, false,
                           [&](const TrafficDriver::State& state) { told.push_back(state); });
      driver.want(rules({kA1}));
      REQUIRE(loop.run_until([&] { return !told.empty(); }, kPatience));
      CHECK_FALSE(told[0].leads);
      CHECK(told[0].fault ==
            "nf_tables: not permitted: kith needs CAP_NET_ADMIN, so run it as root");
    }
    administer(true);
  });
}

TEST_CASE("traffic: a container that comes to a bridge hears itself once it is sent to") {
  SmallNet net;
  bare(net);
  run_on_a([&](Loop& loop, TrafficDriver& driver) {
    Ruleset before = rules({kB1});
    before.own.insert(kA1);  // it is known, and does not run yet
    settle(loop, driver, before);
    REQUIRE(on_a("bridge link set dev va1 hairpin off"));
    settle(loop, driver, rules({kA1}));
    CHECK(ask_tcp("a1", "10.210.255.7", 80, 500) == "a1 10.210.1.1");
  });
}

TEST_CASE("traffic: what others flush is right again") {
  SmallNet net;
  bare(net);
  run_on_a([&](Loop& loop, TrafficDriver& driver) {
    settle(loop, driver, rules({kA1}));
    const auto answers = [] { return ask_tcp("X", "10.98.0.1", 8080, 200) == "a1 10.98.0.3"; };
    for (const std::string command :
         {"nft flush table ip kith", "nft delete table ip kith", "iptables -F",
          "iptables -D FORWARD -j DOCKER-USER", "nft flush ruleset",
          "nft delete element ip kith published { tcp . 8080 }"}) {
      CAPTURE(command);
      REQUIRE(on_a(command));
      if (command == "nft flush ruleset") REQUIRE(on_a("iptables -P FORWARD DROP"));
      REQUIRE(loop.run_until([&] { return !driver.settled(); }, kPatience));
      CHECK(loop.run_until([&] { return driver.settled() && answers(); }, kPatience));
    }
  });
}

TEST_CASE("traffic: a host whose iptables are legacy, which tell nobody of changes") {
  sh("mkdir -p /run/legacy && cd /run/legacy && for name in iptables iptables-restore; do "
     "ln -sf $(command -v iptables-legacy${name#iptables}) $name; done");
  const std::string path = std::getenv("PATH");
  setenv("PATH", ("/run/legacy:" + path).c_str(), 1);
  SmallNet net;
  bare(net);
  REQUIRE(on_a("iptables -V | grep legacy"));
  run_on_a([&](Loop& loop, TrafficDriver& driver) {
    settle(loop, driver, rules({kB1}));
    const auto answers = [] { return ask_tcp("X", "10.98.0.1", 8080, 200) == "b1 10.210.1.1"; };
    CHECK(answers());
    REQUIRE(on_a("iptables -F"));
    CHECK_FALSE(answers());
    CHECK(loop.run_until(answers, kPatience));
    settle(loop, driver, {});
    CHECK_FALSE(on_a("iptables -S | grep -i kith"));
  });
  setenv("PATH", path.c_str(), 1);
}

TEST_CASE("traffic: what people refuse in DOCKER-USER stays refused, wherever they put it") {
  SmallNet net;
  bare(net);
  const std::string refuse = " DOCKER-USER -s 10.98.0.3 -j DROP";
  std::string rule;
  SUBCASE("before it starts, in front of Docker's RETURN") {
    rule = "iptables -A DOCKER-USER -j RETURN && iptables -I" + refuse;
    REQUIRE(on_a(rule));
    rule = "true";
  }
  SUBCASE("at the end, while it runs") {
    rule = "iptables -A" + refuse;
  }
  run_on_a([&](Loop& loop, TrafficDriver& driver) {
    settle(loop, driver, rules({kB1}));
    REQUIRE(on_a(rule));
    const auto asked = [](const char* from) { return ask_tcp(from, "10.98.0.1", 8080, 200); };
    CHECK(loop.run_until([&] { return asked("X") == "no answer"; }, kPatience));
    CHECK(loop.run_until([&] { return asked("A") == "b1 10.210.1.1"; }, kPatience));
    CHECK(on_a("test $(iptables -S DOCKER-USER | grep -c KITH-FORWARD) = 1"));
  });
}

TEST_CASE("traffic: what a crashed agent left is taken over") {
  SmallNet net;
  bare(net);
  for (int time = 0; time < 2; ++time)
    run_on_a([&](Loop& loop, TrafficDriver& driver) {
      settle(loop, driver, rules({time == 0 ? kA1 : kB1}));
    });
  CHECK(ask_tcp("X", "10.98.0.1", 8080) == "b1 10.210.1.1");
  CHECK(on_a("test $(iptables -S DOCKER-USER | grep -c KITH-FORWARD) = 1"));
  CHECK(on_a("test $(iptables -S KITH-FORWARD | wc -l) = 4"));
}

TEST_CASE("traffic: a restart gives a published port to no login user who came later") {
  SmallNet net;
  bare(net);
  std::string holder = "a1";
  const auto start_agent = [&](bool stored) {
    run_on_a([&](Loop& loop, TrafficDriver& driver) {
      settle(loop, driver, reserving(rules({kA1}), stored));
    });
  };
  SUBCASE("after the service") {
    start_agent(false);
    serve_as(net, 1000, 8080);
  }
  SUBCASE("after a reboot") {
    serve_as(net, 1000, 8080);
  }
  SUBCASE("in place of a system program") {
    serve_as(net, 0, 8080);
    start_agent(false);
    net.stop_serving();
    net.serve("a1", 80);
    serve_as(net, 1000, 8080);
  }
  SUBCASE("before the service") {
    serve_as(net, 1000, 8080);
    start_agent(false);
    holder = "A";
  }
  SUBCASE("a system program") {
    start_agent(false);
    serve_as(net, 0, 8080);
    holder = "A";
  }
  start_agent(true);
  CHECK(ask_tcp("X", "10.98.0.1", 8080) == holder + " 10.98.0.3");
  CHECK(ask_udp("X", "10.98.0.1", 8080) == holder + " 10.98.0.3");
}

TEST_CASE("traffic: a login user does not get a published port while the ingress is down") {
  SmallNet net;
  bare(net);
  run_on_a([&](Loop& loop, TrafficDriver& driver) {
    settle(loop, driver, reserving(rules({kA1}), false));
    settle(loop, driver, reserving({}, false));
    serve_as(net, 1000, 8080);
    settle(loop, driver, reserving(rules({kA1}), false));
    CHECK(ask_tcp("X", "10.98.0.1", 8080) == "a1 10.98.0.3");
  });
}

TEST_CASE("traffic: a container on the ingress sends only with its own addresses") {
  SmallNet net;
  bare(net);
  net.serve("A", 81);
  const Ipv4 bridge = *Ipv4::parse("10.210.1.1");
  const Ipv4 unused = *Ipv4::parse("10.210.1.99");
  sh("ip -n A link set kbr0 address " + Mac::of(bridge).text() +
     " && ip -n A link set va2 down && ip -n A link set va2 name veth2 up");
  // Whether the host answers a2 under these addresses.
  const auto passes = [&](Ipv4 address, const Mac& mac) {
    sh("ip -n a2 addr flush eth0 && ip -n a2 link set eth0 address " + mac.text() +
       " && ip -n a2 addr add " + address.text() + "/16 dev eth0 && ip -n A neigh flush dev kbr0");
    return ask_udp("a2", bridge.text(), 81) == "A " + address.text();
  };
  const Ipv4 own = *Ipv4::parse("10.210.1.11");
  Ruleset wanted = rules({kA1});
  wanted.bridges[0].address = bridge;
  wanted.isolation = IngressIsolation{.hosts = {bridge},
                                      .peers = {},
                                      .encrypted = {},
                                      .confined = {},
                                      .remote = {*Ipv4::parse("10.210.3.10")}};
  run_on_a([&](Loop& loop, TrafficDriver& driver) {
    settle(loop, driver, wanted);
    CHECK(passes(own, Mac::of(own)));  // before the engine has told of it
    CHECK_FALSE(passes(*Ipv4::parse("10.210.3.10"), Mac::of(own)));
    CHECK_FALSE(passes(own, Mac::of(*Ipv4::parse("10.210.3.10"))));
    CHECK(passes(unused, Mac::of(own)));
    wanted.isolation->confined = {*Ipv4::parse("10.210.1.12")};  // which might be this one
    wanted.own.insert(own);
    settle(loop, driver, wanted);
    CHECK(passes(own, Mac::of(own)));
    CHECK_FALSE(passes(unused, Mac::of(own)));
    wanted.isolation->confined.clear();
    settle(loop, driver, wanted);
    CHECK(passes(unused, Mac::of(own)));

    wanted.isolation->containers["/run/netns/a2"] = {Mac::of(own), own};
    settle(loop, driver, wanted);
    CHECK(passes(own, Mac::of(own)));
    CHECK_FALSE(passes(unused, Mac::of(own)));
    CHECK_FALSE(passes(own, Mac::of(unused)));
    CHECK(on_a("nft list table bridge kith | grep veth2"));
    CHECK(driver.state().refused.empty());
  });
}

TEST_CASE("traffic: a connection that was not answered yet finds another replica if it has to") {
  SmallNet net;
  bare(net);
  sh("ip netns exec b1 iptables -P INPUT DROP");
  Ruleset after;
  std::string found = "a1 10.98.0.3";
  SUBCASE("its host was cut off, and is known to be") {
    after = rules({kA1});
  }
  SUBCASE("its host does not answer") {
    after = rules({kA1, kB1}, {kB1});
  }
  SUBCASE("it only took long while another one came up nearer") {
    after = rules({kA1, kB1});
    found = "b1 10.210.1.1";
  }
  run_on_a([&](Loop& loop, TrafficDriver& driver) {
    settle(loop, driver, rules({kB1}));
    std::string answer;
    std::thread asking([&] { answer = ask_tcp("X", "10.98.0.1", 8080, 5'000); });
    REQUIRE(
        loop.run_until([] { return on_a("grep -q SYN_SENT /proc/net/nf_conntrack"); }, kPatience));
    driver.want(after);
    CHECK(loop.run_until([&] { return driver.settled(); }, kPatience));
    sh("ip netns exec b1 iptables -P INPUT ACCEPT");
    asking.join();
    CHECK(answer == found);
  });
}

TEST_CASE("traffic: rules do not wait until all connections were looked through") {
  SmallNet net;
  bare(net);
  run_on_a([&](Loop& loop, TrafficDriver& driver) {
    settle(loop, driver, rules({kA1, kB1}));
    driver.want(rules({kA1}));
    REQUIRE(loop.run_until([&] { return driver.written(); }, kPatience));
    CHECK_FALSE(driver.settled());
    // Nor does what is wanted meanwhile wait for ever.
    driver.want(rules({kB1}));
    CHECK(loop.run_until([&] { return driver.settled(); }, kPatience));
    CHECK(ask_tcp("a1", kVip.text(), 80).starts_with("b1"));
  });
}

TEST_CASE("traffic: a flow of datagrams goes on to another replica") {
  SmallNet net;
  bare(net);
  run_on_a([&](Loop& loop, TrafficDriver& driver) {
    settle(loop, driver, rules({kB1}));
    Flow flow("X", "10.98.0.1", 8080);
    CHECK(flow.ask() == "b1 10.210.1.1");
    settle(loop, driver, rules({kA1}));
    CHECK(flow.ask() == "a1 10.98.0.3");
  });
}

TEST_CASE("traffic: a flow of datagrams stays with its replica while that serves") {
  SmallNet net;
  bare(net);
  run_on_a([&](Loop& loop, TrafficDriver& driver) {
    settle(loop, driver, rules({kB1}));
    Flow flow("X", "10.98.0.1", 8080);
    CHECK(flow.ask() == "b1 10.210.1.1");
    settle(loop, driver, rules({kA1, kB1}));  // new ones stay on this host
    CHECK(flow.ask() == "b1 10.210.1.1");
    settle(loop, driver, rules({kA1, kB1}, {kB1}));
    CHECK(flow.ask() == "b1 10.210.1.1");
    settle(loop, driver, rules({kA1}));
    CHECK(flow.ask() == "a1 10.98.0.3");
  });
}

TEST_CASE("traffic: a flow of datagrams that began before its rule is sent on all the same") {
  SmallNet net;
  bare(net);
  run_on_a([&](Loop& loop, TrafficDriver& driver) {
    settle(loop, driver, rules({}));
    sh("ip netns exec A nft delete table ip kith");
    const Flow flow("X", "10.98.0.1", 8080);
    CHECK_FALSE(flow.ask().starts_with("a1"));
    settle(loop, driver, rules({kA1}));
    CHECK(flow.ask() == "a1 10.98.0.3");
  });
}

TEST_SUITE_END();

}  // namespace kith::test::traffic_driver_test
