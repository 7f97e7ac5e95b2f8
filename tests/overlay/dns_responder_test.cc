#include "overlay/dns/dns_responder.h"

#include <algorithm>
#include <set>

#include <doctest/doctest.h>

#include "dns_fixture.h"

using namespace kith;
using namespace kith::dns_fixture;
using namespace std::chrono_literals;

namespace {

struct Asked {
  DnsZone zone;
  uint16_t next_id = 1;
  DnsResponder responder{zone, Rng(1), [this] { return next_id++; }};
  DnsEffects out;
  Instant now = Instant{} + 1s;

  Asked() {
    zone.put(DnsNetwork{"n", "app", Ipv4Prefix{ip("10.1.0.0"), 16}, false});
    zone.put(DnsService{"web", {{"n", {}, {}}}});
    for (int i = 1; i <= 60; ++i)
      zone.put(DnsContainer{"t" + std::to_string(i),
                            "web." + std::to_string(i),
                            "web",
                            std::to_string(i),
                            {},
                            DnsState::kServing,
                            {{"n", ip("10.1.1." + std::to_string(i)), {}}}});
    responder.set_resolvers({{"192.0.2.1", 53}});
  }
  /// The answer, if it came at once.
  Bytes ask(const Bytes& query, bool tcp = false, const std::string& from = "10.1.1.1") {
    const size_t before = out.answers.size();
    responder.query({7, {from, 5000}, tcp}, query, now, out);
    return out.answers.size() > before ? out.answers.back().bytes : Bytes();
  }
};

}  // namespace

TEST_CASE("dns: answers of ours are whole by TCP, cut by UDP, in another order each time") {
  Asked asked;
  const Bytes query = question("web", dns_type::kA);
  const Bytes by_udp = asked.ask(query);
  CHECK(is_truncated(by_udp));
  CHECK(by_udp.size() <= kDnsPlainUdp);
  CHECK(addresses_of(by_udp).size() == 30);
  const Bytes by_tcp = asked.ask(query, true);
  CHECK(!is_truncated(by_tcp));
  CHECK(addresses_of(by_tcp).size() == 60);
  std::set<std::string> firsts;
  for (int i = 0; i < 200; ++i) firsts.insert(addresses_of(asked.ask(query)).front());
  CHECK(firsts.size() > 30);
  CHECK(asked.responder.counters().known == 202);
}

TEST_CASE("dns: a known name has no other records, and says so without an error") {
  Asked asked;
  for (const unsigned type : {28u, 15u, 16u, 33u, 12u}) {
    const Bytes answer = asked.ask(question("3.web", type));
    CHECK(code_of(answer) == 0);
    CHECK(word(answer, 6) == 0);
    CHECK((word(answer, 2) & 0x0480) == 0x0480);
  }
  CHECK(addresses_of(asked.ask(question("3.web", dns_type::kAny))).size() == 1);
  CHECK(code_of(asked.ask(question("61.web", dns_type::kAaaa))) == 3);
  const Bytes pointer = asked.ask(question("7.1.1.10.in-addr.arpa", dns_type::kPtr));
  CHECK(word(pointer, 6) == 1);
  CHECK(as_text(pointer).find(dns_wire_name("web.7.app").value()) != std::string::npos);
  CHECK(asked.out.attempts.empty());
}

TEST_CASE("dns: strangers are refused, and nothing is asked for them") {
  Asked asked;
  for (const char* name : {"web", "example.com"})
    for (const char* from : {"192.0.2.77", "fd00::7"})
      CHECK(code_of(asked.ask(question(name, dns_type::kA), false, from)) == 5);
  CHECK(asked.out.attempts.empty());
  CHECK(asked.responder.counters().refused == 4);
}

TEST_CASE("dns: other names are asked for once, and then remembered") {
  Asked asked;
  CHECK(asked.ask(question("example.com", dns_type::kA, 0, 0x1111)).empty());
  REQUIRE(asked.out.attempts.size() == 1);
  Bytes reply = asked.out.attempts[0].bytes;
  reply[2] = 0x81;
  reply[3] = 0x80;
  reply[7] = 1;
  append_record(reply, dns_type::kA, 30, std::string("\1\2\3\4", 4));
  asked.responder.replied(asked.out.attempts[0].number, {"192.0.2.1", 53}, reply, asked.now,
                          asked.out);
  REQUIRE(asked.out.answers.size() == 1);
  CHECK(word(asked.out.answers[0].bytes, 0) == 0x1111);
  CHECK(addresses_of(asked.out.answers[0].bytes) == std::vector<std::string>{"1.2.3.4"});

  asked.now += 10s;
  const Bytes again = asked.ask(question("Example.COM", dns_type::kA, 0, 0x2222));
  REQUIRE(!again.empty());
  CHECK(word(again, 0) == 0x2222);
  CHECK(word(again, again.size() - 8) == 20);
  CHECK(asked.responder.counters().cached == 1);

  // Other resolvers may know otherwise.
  asked.responder.set_resolvers({{"192.0.2.2", 53}});
  CHECK(asked.ask(question("example.com", dns_type::kA)).empty());
  CHECK(asked.out.attempts.back().to.host == "192.0.2.2");
}

TEST_CASE("dns: where nobody is to be asked, that is said at once") {
  Asked asked;
  asked.responder.set_resolvers({});
  CHECK(code_of(asked.ask(question("example.com", dns_type::kA))) == 2);
  CHECK(asked.responder.counters().unanswered == 1);
}

TEST_CASE("dns: garbage is counted, and answered at most with what is wrong") {
  Asked asked;
  CHECK(asked.ask({1, 2, 3}).empty());
  const Bytes answer = asked.ask(header(9, 0x0100, 3, 0, 0, 0));
  CHECK(code_of(answer) == 1);
  CHECK(answer.size() == 12);
  CHECK(asked.responder.counters().malformed == 2);
}
