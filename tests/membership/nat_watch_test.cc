#include "membership/nat_watch.h"

#include <doctest/doctest.h>

namespace kith::test {
namespace {

using namespace std::chrono_literals;
using enum NatWatch::Verdict;

struct Watching {
  const NodeId other{{1}};
  const Endpoint address{"10.0.0.2", 7117};
  NatWatch watch{"10.0.0.1"};
  Instant now;

  /// How often it asks meanwhile.
  size_t run(Duration time) {
    size_t asked = 0;
    for (const Instant end = now + time; now < end; now += 10ms) asked += watch.advance(now).size();
    return asked;
  }
  [[nodiscard]] const NatWatch::Peer& peer() const { return *watch.find(other); }
};

}  // namespace

TEST_CASE_FIXTURE(Watching, "nat watch: one answer from the own address ends the questions") {
  watch.know(other, address, 1, true, now);
  CHECK(run(100ms) == 1);
  watch.answered(other, address, "10.0.0.1");
  CHECK(peer().proven_direct());
  CHECK(watch.next_deadline() == kNever);
  watch.datagram_from(other, {"203.0.113.7", 4000});
  watch.answered(other, {"203.0.113.7", 7117}, "203.0.113.7");
  CHECK(peer().finding == NatWatch::Finding{kDirect});
  CHECK(peer().seen_at.none());
}

TEST_CASE_FIXTURE(Watching, "nat watch: tells which of the two hosts is translated") {
  watch.know(other, address, 1, true, now);
  SUBCASE("this one") {
    watch.answered(other, address, "203.0.113.7");
    CHECK(peer().finding == NatWatch::Finding{kTranslated, true, false});
  }
  SUBCASE("the other") {
    watch.datagram_from(other, {"203.0.113.7", 4000});
    watch.datagram_from(other, {"203.0.113.8", 4001});
    CHECK(peer().finding == NatWatch::Finding{kTranslated, false, true});
    CHECK(peer().seen_at == Endpoint{"203.0.113.8", 4001});
  }
  run(10s);
  CHECK(run(60s) == 12);
  CHECK(peer().finding.verdict == kTranslated);
}

TEST_CASE_FIXTURE(Watching, "nat watch: silence is a verdict that an answer revises") {
  watch.know(other, address, 1, true, now);
  run(1900ms);
  CHECK(peer().finding.verdict == kUnknown);
  run(200ms);
  CHECK(peer().finding.verdict == kSilent);
  watch.answered(other, address, "10.0.0.1");
  CHECK(peer().proven_direct());
}

TEST_CASE_FIXTURE(Watching, "nat watch: a stored finding holds while the member is down") {
  watch.remember(other, address, {kDirect});
  watch.know(other, address, 1, false, now);
  run(60s);
  CHECK(peer().finding.verdict == kDirect);
  CHECK(watch.next_deadline() == kNever);
  SUBCASE("but not once it is back and silent") {
    watch.know(other, address, 2, true, now);
    run(3s);
    CHECK(peer().finding.verdict == kSilent);
  }
  SUBCASE("nor at another address") {
    watch.know(other, {"10.9.0.2", 7117}, 1, false, now);
    CHECK(peer().finding.verdict == kUnknown);
    CHECK(run(100ms) == 1);
  }
}

}  // namespace kith::test
