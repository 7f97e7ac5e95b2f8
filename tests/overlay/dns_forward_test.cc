#include "overlay/dns/dns_forward.h"

#include <doctest/doctest.h>

#include "dns_fixture.h"

using namespace kith;
using namespace kith::dns_fixture;
using namespace std::chrono_literals;

namespace {

const Endpoint kFirst{"192.0.2.1", 53};
const Endpoint kSecond{"192.0.2.2", 53};
const std::string kAddress("\1\2\3\4", 4);

struct Asking {
  uint16_t next_id = 100;
  DnsForward forward{[this] { return next_id++; }};
  DnsForwardEffects out;
  Instant now = Instant{} + 1s;

  explicit Asking(std::vector<Endpoint> resolvers) { forward.set_resolvers(std::move(resolvers)); }

  bool ask(std::string_view name, uint64_t socket = 1) {
    const auto query = read_dns_query(question(name, dns_type::kA)).value();
    return forward.ask({query.question}, {{socket, {"10.0.0.1", 4000}, false}, query}, now, out);
  }
  /// A reply to an attempt, as its resolver would send it.
  Bytes reply(const DnsAttempt& attempt, unsigned flags = 0x8180, bool with_address = true) const {
    Bytes bytes = attempt.bytes;
    bytes[2] = static_cast<uint8_t>(flags >> 8);
    bytes[3] = static_cast<uint8_t>(flags);
    bytes[7] = with_address ? 1 : 0;
    if (with_address) append_record(bytes, dns_type::kA, 60, kAddress);
    return bytes;
  }
  void answer(const DnsAttempt& attempt, unsigned flags = 0x8180, bool with_address = true) {
    const Bytes bytes = reply(attempt, flags, with_address);
    forward.replied(attempt.number, attempt.to, bytes, now, out);
  }
  void wait(Duration span) {
    now += span;
    forward.advance(now, out);
  }
};

}  // namespace

TEST_CASE("dns: a question goes to the first resolver, and its answer to whoever asked meanwhile") {
  Asking asking({kFirst, kSecond});
  REQUIRE(asking.ask("example.com", 1));
  REQUIRE(asking.ask("example.com", 2));
  REQUIRE(asking.out.attempts.size() == 1);
  CHECK(asking.out.attempts[0].to == kFirst);
  CHECK(!asking.out.attempts[0].tcp);
  CHECK(word(asking.out.attempts[0].bytes, 0) == 100);
  asking.answer(asking.out.attempts[0]);
  REQUIRE(asking.out.outcomes.size() == 1);
  REQUIRE(asking.out.outcomes[0].askers.size() == 2);
  CHECK(asking.out.outcomes[0].askers[1].client.socket == 2);
  CHECK(asking.out.closed == std::vector<uint64_t>{asking.out.attempts[0].number});
  CHECK(asking.forward.under_way() == 0);
  CHECK(asking.forward.next_deadline() == kNever);
}

TEST_CASE("dns: a reply that does not fit its attempt is ignored") {
  Asking asking({kFirst, kSecond});
  REQUIRE(asking.ask("example.com"));
  const DnsAttempt attempt = asking.out.attempts[0];
  const Bytes good = asking.reply(attempt);
  Bytes wrong_id = good;
  ++wrong_id[1];
  Bytes wrong_name = good;
  wrong_name[13] = 'f';
  Bytes cut(good.begin(), good.end() - 1);
  Bytes query = attempt.bytes;
  asking.forward.replied(attempt.number, kSecond, good, asking.now, asking.out);
  asking.forward.replied(attempt.number, {kFirst.host, 5353}, good, asking.now, asking.out);
  asking.forward.replied(attempt.number + 7, kFirst, good, asking.now, asking.out);
  for (const Bytes& bytes : {wrong_id, wrong_name, cut, query})
    asking.forward.replied(attempt.number, kFirst, bytes, asking.now, asking.out);
  CHECK(asking.out.outcomes.empty());
  asking.forward.replied(attempt.number, kFirst, good, asking.now, asking.out);
  CHECK(asking.out.outcomes.size() == 1);
}

TEST_CASE("dns: who does not answer is passed over, and the one that did is asked first next") {
  Asking asking({kFirst, kSecond});
  REQUIRE(asking.ask("example.com"));
  asking.wait(DnsForward::kTryNext - 1ms);
  CHECK(asking.out.attempts.size() == 1);
  asking.wait(1ms);
  REQUIRE(asking.out.attempts.size() == 2);
  CHECK(asking.out.attempts[1].to == kSecond);
  CHECK(word(asking.out.attempts[1].bytes, 0) != word(asking.out.attempts[0].bytes, 0));
  asking.answer(asking.out.attempts[1]);
  CHECK(asking.out.outcomes.size() == 1);
  CHECK(asking.out.closed.size() == 2);
  REQUIRE(asking.ask("example.org"));
  CHECK(asking.out.attempts.back().to == kSecond);
}

TEST_CASE("dns: the first resolver may still answer after the second was asked") {
  Asking asking({kFirst, kSecond});
  REQUIRE(asking.ask("example.com"));
  asking.wait(DnsForward::kTryNext);
  asking.answer(asking.out.attempts[0]);
  CHECK(asking.out.outcomes.size() == 1);
}

TEST_CASE("dns: if nobody answers, that is said before the asker gives up") {
  Asking asking({kFirst});
  const Instant begun = asking.now;
  REQUIRE(asking.ask("example.com"));
  while (asking.forward.next_deadline() != kNever) {
    asking.now = asking.forward.next_deadline();
    asking.forward.advance(asking.now, asking.out);
  }
  CHECK(asking.out.attempts.size() == DnsForward::kMaxTries);
  REQUIRE(asking.out.outcomes.size() == 1);
  CHECK(asking.out.outcomes[0].bytes.empty());
  CHECK(asking.now - begun == DnsForward::kGiveUp);
  CHECK(asking.out.closed.size() == DnsForward::kMaxTries);
}

TEST_CASE(
    "dns: a resolver that fails is followed by the next at once, and its failure is the answer if "
    "all do") {
  Asking asking({kFirst, kSecond});
  REQUIRE(asking.ask("example.com"));
  asking.answer(asking.out.attempts[0], 0x8182, false);
  REQUIRE(asking.out.attempts.size() == 2);
  CHECK(asking.out.attempts[1].to == kSecond);
  asking.answer(asking.out.attempts[1], 0x8185, false);
  REQUIRE(asking.out.outcomes.size() == 1);
  CHECK(asking.out.outcomes[0].reply.code == DnsCode::kRefused);
}

TEST_CASE("dns: a socket that fails is as good as a resolver that does") {
  Asking asking({kFirst});
  REQUIRE(asking.ask("example.com"));
  asking.forward.failed(asking.out.attempts[0].number, asking.now, asking.out);
  REQUIRE(asking.out.outcomes.size() == 1);
  CHECK(asking.out.outcomes[0].bytes.empty());
}

TEST_CASE("dns: no such name is an answer") {
  Asking asking({kFirst, kSecond});
  REQUIRE(asking.ask("example.com"));
  asking.answer(asking.out.attempts[0], 0x8183, false);
  REQUIRE(asking.out.outcomes.size() == 1);
  CHECK(asking.out.outcomes[0].reply.code == DnsCode::kNoSuchName);
}

TEST_CASE("dns: what is cut short is fetched by TCP, or else handed on as it is") {
  for (const bool reachable : {true, false}) {
    Asking asking({kFirst, kSecond});
    REQUIRE(asking.ask("example.com"));
    asking.answer(asking.out.attempts[0], 0x8380, false);
    REQUIRE(asking.out.attempts.size() == 2);
    CHECK(asking.out.attempts[1].tcp);
    CHECK(asking.out.attempts[1].to == kFirst);
    if (reachable)
      asking.answer(asking.out.attempts[1]);
    else
      asking.forward.failed(asking.out.attempts[1].number, asking.now, asking.out);
    REQUIRE(asking.out.outcomes.size() == 1);
    CHECK(asking.out.outcomes[0].reply.truncated == !reachable);
    CHECK(asking.out.attempts.size() == 2);
  }
}

TEST_CASE("dns: what is under way is bounded") {
  Asking asking({kFirst});
  for (size_t i = 0; i < DnsForward::kMaxAskers; ++i) REQUIRE(asking.ask("one.example", i));
  CHECK(!asking.ask("one.example"));
  for (size_t i = 1; i < DnsForward::kMaxLookups; ++i)
    REQUIRE(asking.ask("n" + std::to_string(i) + ".example"));
  CHECK(!asking.ask("other.example"));
  asking.wait(DnsForward::kGiveUp);
  CHECK(asking.out.outcomes.size() == DnsForward::kMaxLookups);
  CHECK(asking.ask("other.example"));
  Asking nobody({});
  CHECK(!nobody.ask("example.com"));
}

TEST_CASE("dns: resolvers that change while a question is under way end it in time") {
  Asking asking({kFirst, kSecond});
  REQUIRE(asking.ask("example.com"));
  asking.forward.set_resolvers({});
  asking.answer(asking.out.attempts[0]);
  asking.wait(DnsForward::kTryNext);
  CHECK(asking.out.outcomes.size() == 1);
}

TEST_CASE("dns: the host's resolvers are read from resolv.conf, without ourselves") {
  struct Row {
    const char* text;
    std::vector<std::string> hosts;
  };
  for (const Row& row :
       {Row{"", {}}, Row{"nameserver 192.0.2.1\n", {"192.0.2.1"}},
        Row{"# nameserver 192.0.2.9\nsearch lan\nnameserver\t192.0.2.1 # one\r\nnameserver "
            "192.0.2.2",
            {"192.0.2.1", "192.0.2.2"}},
        Row{"nameserver 192.0.2.1\nnameserver 192.0.2.1\nnameserver fd00::1\n",
            {"192.0.2.1", "fd00::1"}},
        Row{"nameserver 10.1.255.254\nnameserver 127.0.0.53\n", {"127.0.0.53"}},
        Row{"nameserver dns.lan\nnameservers 192.0.2.1\nnameserver\nnameserver192.0.2.1\n", {}},
        Row{"nameserver 192.0.2.1\nnameserver 192.0.2.2\nnameserver 192.0.2.3\nnameserver "
            "192.0.2.4\n"
            "nameserver 192.0.2.5\n",
            {"192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"}}}) {
    CAPTURE(row.text);
    std::vector<std::string> hosts;
    for (const Endpoint& one : read_resolv_conf(row.text, {"10.1.255.254"}))
      hosts.push_back(one.host);
    CHECK(hosts == row.hosts);
  }
}

TEST_CASE("dns: the cache keeps what it may, as long as it may, and no more than it may") {
  DnsCache cache;
  const Instant start = Instant{} + 1s;
  const auto key = [](const std::string& name) {
    return DnsKey{{dns_wire_name(name).value(), 1, 1}};
  };
  const auto keep = [&](const std::string& name, uint32_t ttl_s, bool negative = false) {
    Bytes bytes = question(name, dns_type::kA);
    bytes[2] = 0x81;
    bytes[3] = negative ? 0x83 : 0x80;
    bytes[negative ? 9 : 7] = 1;
    if (negative)
      append_record(bytes, dns_type::kSoa, ttl_s,
                    std::string(2, '\0') + std::string(16, '\1') + std::string("\0\0\1\0", 4));
    else
      append_record(bytes, dns_type::kA, ttl_s, kAddress);
    cache.put(key(name), bytes, read_dns_reply(bytes).value(), start);
  };
  keep("a", 20);
  keep("b", 0);
  keep("c", 100'000);
  keep("d", 100, true);
  CHECK(cache.find(key("a"), start + 19s)->age_s(start + 19s) == 19);
  CHECK(cache.find(key("a"), start + 20s) == nullptr);
  CHECK(cache.find(key("b"), start) == nullptr);
  CHECK(cache.find(key("c"), start + 59s) != nullptr);
  CHECK(cache.find(key("c"), start + 60s) == nullptr);
  CHECK(cache.find(key("d"), start + 9s) != nullptr);
  CHECK(cache.find(key("d"), start + 10s) == nullptr);
  CHECK(cache.size() == 0);
  CHECK(cache.bytes() == 0);

  keep("first", 60);
  keep("second", 60);
  for (size_t i = 2; i < DnsCache::kMaxEntries; ++i) keep("n" + std::to_string(i), 60);
  CHECK(cache.find(key("first"), start) != nullptr);
  keep("more", 60);
  CHECK(cache.size() == DnsCache::kMaxEntries);
  CHECK(cache.find(key("first"), start) != nullptr);
  CHECK(cache.find(key("second"), start) == nullptr);
  // Who asks otherwise is answered otherwise.
  DnsKey other = key("first");
  other.edns = true;
  CHECK(cache.find(other, start) == nullptr);
}
