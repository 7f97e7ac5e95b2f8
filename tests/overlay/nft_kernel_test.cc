// The rules in a kernel, with connections that follow them: nft_ruleset.h, nft_table.h.

#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <optional>

#include "overlay/nat/nft_socket.h"
#include "overlay/nat/nft_table.h"
#include "small_net.h"

namespace kith::test::nft_kernel_test {
namespace {

const Ipv4 kVip = *Ipv4::parse("10.210.255.7");
const Ipv4 kA1 = *Ipv4::parse("10.210.1.10");
const Ipv4 kA2 = *Ipv4::parse("10.210.1.11");
const Ipv4 kB1 = *Ipv4::parse("10.210.2.10");
constexpr uint16_t kTunnelPort = 7119;

/// The table of one host.
class Table {
 public:
  explicit Table(const std::string& host) {
    in_namespace(host, [&] {
      auto opened = NftSocket::open();
      if (opened) socket_.emplace(std::move(*opened));
    });
    REQUIRE(socket_);
  }
  [[nodiscard]] Status write(const std::vector<NftTransaction>& transactions) {
    for (const NftTransaction& one : transactions)
      if (auto sent = socket_->send(one.bytes, one.acknowledged); !sent && !one.optional)
        return sent;
    return {};
  }
  void whole(const Ruleset& rules) {
    const auto written = write(write_whole(rules));
    REQUIRE_MESSAGE(written, (written ? "" : written.error().message));
    rules_ = rules;
  }
  void change(const Ruleset& rules) {
    const auto written = write(write_change(rules_, rules));
    REQUIRE_MESSAGE(written, (written ? "" : written.error().message));
    rules_ = rules;
  }
  [[nodiscard]] uint32_t port() const { return socket_->port(); }

 private:
  std::optional<NftSocket> socket_;
  Ruleset rules_;
};

/// The service on a1, a2 and b1 as this host sees it; port 8080 leads to their 80.
TrafficFacts facts(bool on_a) {
  TrafficFacts out;
  out.bridges = {{"kbr0", *Ipv4Prefix::parse("10.210.0.0/16"), false, true}};
  if (on_a) out.bridges.push_back({"kbr1", *Ipv4Prefix::parse("10.211.0.0/16"), true, true});
  out.ingress = "kbr0";
  const std::vector<Backend> replicas = {{kA1, on_a}, {kA2, on_a}, {kB1, !on_a}};
  out.services = {{kVip, replicas}};
  out.ports = {{{PortProtocol::kTcp, 8080}, 80, replicas},
               {{PortProtocol::kUdp, 8080}, 80, replicas}};
  out.guard = TunnelGuard{kTunnelPort, {*Ipv4::parse("10.98.0.1"), *Ipv4::parse("10.98.0.2")}, {}};
  return out;
}

void leave_only(TrafficFacts& facts, Ipv4 only) {
  for (auto* backends :
       {&facts.services[0].backends, &facts.ports[0].backends, &facts.ports[1].backends})
    for (Backend& backend : *backends) backend.healthy = backend.address == only;
}

/// Hosts with rules, and replicas that answer.
struct Running {
  SmallNet net;
  Table a{"A"};
  Table b{"B"};
  Running() {
    a.whole(ruleset_of(facts(true)));
    b.whole(ruleset_of(facts(false)));
    for (const char* name : {"a1", "a2", "b1"}) net.serve(name, 80);
  }
};

/// Whether each of `names` answered, and nobody else.
bool only(const std::map<std::string, int>& answers, std::vector<std::string> names) {
  std::map<std::string, int> by_name;
  for (const auto& [answer, times] : answers) by_name[answer.substr(0, answer.find(' '))] += times;
  if (by_name.size() != names.size()) return false;
  return std::ranges::all_of(names, [&](auto& name) { return by_name.contains(name); });
}

constexpr int kOften = 40;  // one of three replicas is missed once in 3.7 million times

}  // namespace

TEST_SUITE_BEGIN("kernel");

TEST_CASE("nft: a service's address leads to every replica, from each container and host") {
  Running running;
  for (const std::string from : {"a1", "b1", "A", "B"}) {
    CAPTURE(from);
    CHECK(only(ask_often([&] { return ask_tcp(from, "10.210.255.7", 80); }, kOften),
               {"a1", "a2", "b1"}));
    CHECK(only(ask_often([&] { return ask_udp(from, "10.210.255.7", 80); }, kOften),
               {"a1", "a2", "b1"}));
  }
  // Who calls is seen, but by itself, to which the answer would not come back.
  for (const auto& [answer, times] :
       ask_often([&] { return ask_tcp("a1", "10.210.255.7", 80); }, kOften))
    CHECK(answer.substr(3) == (answer.starts_with("a1") ? "10.210.1.1" : "10.210.1.10"));
}

TEST_CASE("nft: a published port leads to the replicas of its host, which see who calls") {
  Running running;
  const auto to_a = ask_often([] { return ask_tcp("X", "10.98.0.1", 8080); }, kOften);
  CHECK(to_a.size() == 2);
  CHECK(to_a.contains("a1 10.98.0.3"));
  CHECK(to_a.contains("a2 10.98.0.3"));
  CHECK(ask_tcp("X", "10.98.0.2", 8080) == "b1 10.98.0.3");
  CHECK(ask_udp("X", "10.98.0.2", 8080) == "b1 10.98.0.3");
  CHECK(ask_tcp("B", "10.98.0.2", 8080) == "b1 10.98.0.2");
  CHECK(ask_tcp("a1", "10.98.0.2", 8080) == "b1 10.98.0.1");
  CHECK(only(ask_often([] { return ask_tcp("a1", "10.98.0.1", 8080); }, kOften), {"a1", "a2"}));
}

TEST_CASE("nft: a published port leads to another host where there is no replica") {
  Running running;
  TrafficFacts there = facts(true);
  leave_only(there, kB1);
  running.a.change(ruleset_of(there));
  CHECK(ask_tcp("X", "10.98.0.1", 8080) == "b1 10.210.1.1");
  CHECK(ask_udp("X", "10.98.0.1", 8080) == "b1 10.210.1.1");
  CHECK(ask_tcp("A", "127.0.0.1", 8080) == "b1 10.210.1.1");
}

TEST_CASE("nft: a published port answers at 127.0.0.1, but to no container") {
  Running running;
  CHECK(ask_tcp("B", "127.0.0.1", 8080) == "b1 10.210.2.1");
  CHECK(ask_udp("B", "127.0.0.1", 8080) == "b1 10.210.2.1");
  // A container that sends packets for 127.0.0.1 to its host is not heard there.
  running.net.serve("A", 99);
  sh("ip -n a1 route add 127.0.0.7/32 via 10.210.1.1 dev eth0 table 7 && "
     "ip -n a1 rule add pref 0 to 127.0.0.7 lookup 7 && ip -n a1 rule del pref 0 lookup local && "
     "ip -n a1 rule add pref 1 lookup local && ip netns exec a1 sysctl -qw "
     "net.ipv4.conf.eth0.route_localnet=1");
  CHECK(ask_tcp("a1", "127.0.0.7", 99, 200) == "no answer");
  // Nor what somebody else redirects, as Docker does ports of 127.0.0.1.
  sh("ip netns exec A iptables -t nat -A PREROUTING -d 127.0.0.7 -p tcp --dport 98 -j DNAT "
     "--to-destination 10.98.0.1:99");
  CHECK(ask_tcp("a1", "127.0.0.7", 98, 200) == "no answer");
  // Nor what belongs to no connection, which no redirection is asked for: here it stands for all.
  sh("ip netns exec A nft flush chain ip kith prerouting");
  CHECK(ask_tcp("a1", "127.0.0.7", 99, 200) == "no answer");
  sh("ip netns exec A nft flush chain ip kith no-loopback");
  CHECK(ask_tcp("a1", "127.0.0.7", 99) == "A 10.210.1.10");
  CHECK(ask_tcp("a1", "127.0.0.7", 98) == "A 10.210.1.10");
}

TEST_CASE("nft: where nobody is left, connections are refused at once") {
  Running running;
  TrafficFacts none = facts(true);
  leave_only(none, {});
  running.net.serve("A", 8080);  // something of the host's own on the same port
  running.a.change(ruleset_of(none));
  for (const std::string from : {"a1", "A"}) {
    CHECK(ask_tcp(from, "10.210.255.7", 80) == "refused");
    CHECK(ask_udp(from, "10.210.255.7", 80) == "refused");
  }
  CHECK(ask_tcp("X", "10.98.0.1", 8080) == "refused");
  CHECK(ask_udp("X", "10.98.0.1", 8080) == "refused");
  // And are taken again as soon as somebody is there.
  running.a.change(ruleset_of(facts(true)));
  CHECK(ask_tcp("X", "10.98.0.1", 8080).starts_with("a"));
  CHECK(only(ask_often([] { return ask_tcp("a1", "10.210.255.7", 80); }, kOften),
             {"a1", "a2", "b1"}));
}

TEST_CASE("nft: a published port takes nothing that is a network's own") {
  Running running;
  TrafficFacts here = facts(true);
  for (Backend& backend : here.services[0].backends) backend.healthy = false;
  running.a.change(ruleset_of(here));
  CHECK(ask_tcp("X", "10.98.0.1", 8080).starts_with("a"));
  for (const std::string from : {"a1", "A"}) {
    CHECK(ask_tcp(from, "10.210.255.7", 8080) == "refused");
    CHECK(ask_udp(from, "10.210.255.7", 8080) == "refused");
  }
  // As the resolver of the network, should a service publish its port.
  running.net.serve("A", 8080);
  CHECK(ask_tcp("a1", "10.210.1.1", 8080) == "A 10.210.1.10");
  CHECK(ask_udp("a1", "10.210.1.1", 8080) == "A 10.210.1.10");
  CHECK(ask_tcp("A", "127.0.0.53", 8080) == "A 127.0.0.1");
  CHECK(ask_tcp("X", "10.98.0.1", 8080).starts_with("a"));
}

TEST_CASE("nft: networks are isolated, and an internal one reaches no port") {
  Running running;
  CHECK(ask_tcp("c1", "10.210.255.7", 80, 200) == "no answer");
  CHECK(ask_tcp("c1", "10.210.2.10", 80, 200) == "no answer");
  CHECK(ask_tcp("c1", "10.98.0.1", 8080, 200) == "no answer");
  TrafficFacts open = facts(true);
  open.bridges[1].internal = false;
  running.a.whole(ruleset_of(open));
  CHECK(ask_tcp("c1", "10.98.0.1", 8080).ends_with(" 10.210.1.1"));
  CHECK(ask_tcp("c1", "10.210.255.7", 80, 200) == "no answer");
}

TEST_CASE("nft: changing replicas lose no new connection") {
  Running running;
  TrafficFacts first = facts(true);
  leave_only(first, kB1);  // before anybody asks
  running.a.change(ruleset_of(first));
  std::atomic<bool> over = false;
  int swaps = 0;
  std::thread swapping([&] {
    while (!over) {
      TrafficFacts now = facts(true);
      leave_only(now, swaps % 2 == 0 ? kA2 : kB1);
      if (swaps % 50 == 49)
        running.a.whole(ruleset_of(now));
      else
        running.a.change(ruleset_of(now));
      ++swaps;
    }
  });
  std::map<std::string, int> answers;
  for (int i = 0; i < 300; ++i) {
    // Long enough for a packet that is lost between two states of the whole to be sent again.
    ++answers[ask_tcp("a1", "10.210.255.7", 80, 5'000)];
    ++answers[ask_tcp("X", "10.98.0.1", 8080, 5'000)];
  }
  over = true;
  swapping.join();
  CHECK(swaps > 100);
  std::string all;
  for (const auto& [answer, times] : answers) all += answer + " x " + std::to_string(times) + "; ";
  CAPTURE(all);
  CHECK(only(answers, {"a2", "b1"}));
}

TEST_CASE("nft: the port of the tunnels is closed to all but members") {
  Running running;
  running.net.stop_serving();
  sh("ip -n A link del kvx0");  // so that the port can be listened at
  running.net.serve("A", kTunnelPort);
  running.b.whole({});  // so that a program can stand in for its VXLAN device
  CHECK(ask_udp("B", "10.98.0.1", kTunnelPort) == "A 10.98.0.2");
  CHECK(ask_udp("X", "10.98.0.1", kTunnelPort) == "no answer");
  TrafficFacts more = facts(true);
  more.guard->members.insert(*Ipv4::parse("10.98.0.3"));
  running.a.change(ruleset_of(more));
  CHECK(ask_udp("X", "10.98.0.1", kTunnelPort) == "A 10.98.0.3");
}

TEST_CASE("nft: a member's containers and programs do not reach the port of the tunnels") {
  Running running;
  running.net.stop_serving();
  sh("ip -n A link del kvx0 && ip -n A addr add 10.98.0.11/24 dev eth0");
  for (const char* host : {"A", "X"}) running.net.serve(host, kTunnelPort);
  for (const char* sender : {"b1", "B"}) {
    CAPTURE(sender);
    CHECK(ask_udp(sender, "10.98.0.1", kTunnelPort) == "no answer");
    CHECK(ask_udp(sender, "10.98.0.3", kTunnelPort) == "X 10.98.0.2");  // no member's port
  }
  CHECK(ask_udp("A", "10.98.0.1", kTunnelPort) == "no answer");
  // The answer from the other address would not fit the socket, so this asks the kernel.
  sh("ip netns exec A nft 'add table ip seen; add chain ip seen late { type filter hook input "
     "priority 10; ip daddr 10.98.0.11 counter; }'");
  (void)ask_udp("B", "10.98.0.11", kTunnelPort);
  sh("ip netns exec A nft list table ip seen | grep -q 'packets 0 '");
  running.b.whole({});
  CHECK(ask_udp("b1", "10.98.0.1", kTunnelPort) == "A 10.98.0.2");
}

TEST_CASE("nft: a member passes on the tunnels of two others that it is the router of") {
  Running running;
  running.net.stop_serving();
  sh("ip -n A link del kvx0 && ip -n A route add 10.98.0.3 via 10.98.0.2 && "
     "ip -n X route add 10.98.0.1 via 10.98.0.2 && ip netns exec B iptables -P FORWARD ACCEPT && "
     "ip netns exec B sysctl -qw net.ipv4.conf.all.send_redirects=0 "
     "net.ipv4.conf.eth0.send_redirects=0");
  running.net.serve("A", kTunnelPort);
  TrafficFacts on_b = facts(false);
  running.a.whole({});
  CHECK(ask_udp("X", "10.98.0.1", kTunnelPort) == "no answer");
  on_b.guard->members.insert(*Ipv4::parse("10.98.0.3"));
  running.b.change(ruleset_of(on_b));
  CHECK(ask_udp("X", "10.98.0.1", kTunnelPort) == "A 10.98.0.3");
}

TEST_CASE("nft: a table that others changed is told of, and made whole") {
  Running running;
  std::optional<NftNews> news;
  in_namespace("A", [&] {
    auto opened = NftNews::open();
    if (opened) news.emplace(std::move(*opened));
  });
  REQUIRE(news);
  running.a.whole(ruleset_of(facts(true)));
  CHECK_FALSE(news->read(running.a.port()).ours);
  sh("ip netns exec A nft flush table ip kith");
  auto seen = news->read(running.a.port());
  CHECK(seen.ours);
  CHECK_FALSE(seen.filters);
  CHECK(ask_tcp("X", "10.98.0.1", 8080) == "refused");
  running.a.whole(ruleset_of(facts(true)));
  CHECK(ask_tcp("X", "10.98.0.1", 8080).starts_with("a"));

  sh("ip netns exec A iptables -F DOCKER-USER");
  seen = news->read(running.a.port());
  CHECK(seen.filters);
  CHECK_FALSE(seen.ours);
  sh("ip netns exec A nft flush ruleset");
  seen = news->read(running.a.port());
  CHECK(seen.ours);
  TrafficFacts fewer = facts(true);
  leave_only(fewer, kB1);
  const auto refused = running.a.write(write_change(ruleset_of(facts(true)), ruleset_of(fewer)));
  REQUIRE_FALSE(refused);
  CHECK(refused.error().code == ErrorCode::kNotFound);
}

TEST_CASE("nft: nothing is left of a table that is not needed") {
  Running running;
  running.a.whole({});
  sh("! ip netns exec A nft list tables | grep kith");
  running.a.whole({});
}

TEST_CASE("nft: 5,000 replicas, and one more") {
  SmallNet net;
  Table a("A");
  TrafficFacts many = facts(true);
  const auto first = *Ipv4::parse("10.210.20.1");
  for (uint32_t i = 0; i < 5'000; ++i) {
    if (i % 5 == 0) many.services.push_back({{kVip.value - 256 - i}, {}});
    many.services.back().backends.push_back({{first.value + i}, i % 5 == 0});
  }
  const auto begun = std::chrono::steady_clock::now();
  a.whole(ruleset_of(many));
  const auto written = std::chrono::steady_clock::now();
  for (int i = 0; i < 100; ++i) {
    many.services[700].backends[0].suspect = i % 2 == 0;
    a.change(ruleset_of(many));
  }
  const auto changed = std::chrono::steady_clock::now();
  const auto ms = [](auto span) { return std::chrono::duration<double, std::milli>(span).count(); };
  MESSAGE("5,000 replicas of 1,000 services in " << ms(written - begun) << " ms; a change in "
                                                 << ms(changed - written) / 100 << " ms");
  sh("ip netns exec A nft list table ip kith > /run/listed && grep -q '10.210.20.1' /run/listed");
}

TEST_SUITE_END();

}  // namespace kith::test::nft_kernel_test
