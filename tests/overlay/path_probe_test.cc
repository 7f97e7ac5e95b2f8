#include "overlay/plan/path_probe.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <deque>

using namespace kith;

namespace path_probe_test {
namespace {

constexpr uint32_t kMtu = 1450;
constexpr Duration kStep = std::chrono::milliseconds(100);

NodeId node(uint8_t n) {
  NodeId id;
  id.key[0] = n;
  return id;
}
Ipv4 bridge(size_t n) {
  return Ipv4::parse("10.192." + std::to_string(n + 1) + ".1").value();
}

/// Two hosts, and what goes from one to the other: nothing larger than `carries`, by sender.
struct Pair {
  std::array<PathProbe, 2> probes{PathProbe(Rng(1)), PathProbe(Rng(2))};
  std::array<uint32_t, 2> carries{kMtu, kMtu};
  std::array<bool, 2> spoils{false, false};  ///< the checksums of what it sends
  Instant now;
  size_t sent = 0;

  Pair() {
    for (size_t me = 0; me < 2; ++me) {
      probes[me].set_peers({peer(me)}, now);
      probes[me].set_sites({{bridge(me), *Ipv4Prefix::parse("10.192.0.0/16")}});
    }
  }
  static PathPeer peer(size_t me) {
    return {node(static_cast<uint8_t>(2 - me)),
            me == 0 ? "h2" : "h1",
            "app",
            bridge(me),
            bridge(1 - me),
            kMtu};
  }
  void deliver(size_t sender, std::vector<PathProbe::Send> sends) {
    for (const PathProbe::Send& one : sends) {
      ++sent;
      REQUIRE(one.datagram.size() + 28 <= kMtu);
      if (one.datagram.size() + 28 > carries[sender] || (spoils[sender] && one.summed)) continue;
      std::vector<PathProbe::Send> answers;
      probes[1 - sender].received(one.to, one.from, one.datagram, now, answers);
      deliver(1 - sender, std::move(answers));
    }
  }
  void run(Duration length) {
    for (const Instant end = now + length; now < end; now += kStep)
      for (size_t me = 0; me < 2; ++me) {
        std::vector<PathProbe::Send> sends;
        probes[me].advance(now, sends);
        deliver(me, std::move(sends));
      }
  }
  std::vector<PathState> faults(size_t me) const {
    auto out = probes[me].states(now);
    std::erase_if(out, [](const PathState& one) { return !one.faulty(); });
    return out;
  }
};

}  // namespace

TEST_CASE("path probe: what carries the full size is fine, and is asked seldom") {
  Pair pair;
  pair.run(std::chrono::minutes(10));
  for (size_t me = 0; me < 2; ++me) CHECK(pair.faults(me).empty());
  CHECK(pair.sent > 2 * 2 * 7);  // each asked and answered, again and again
  CHECK(pair.sent < 2 * 2 * 12);
}

TEST_CASE("path probe: the largest that passes is found, and when it grows again") {
  for (const uint32_t carries : {68U, 75U, 576U, 1400U, 1442U, 1449U}) {
    Pair pair;
    pair.carries[1] = carries;  // one way is enough: an answer is as large
    pair.run(std::chrono::seconds(90));
    for (size_t me = 0; me < 2; ++me) {
      REQUIRE(pair.faults(me).size() == 1);
      const PathState fault = pair.faults(me).front();
      CHECK(fault.passes <= carries);
      CHECK(fault.passes + PathProbe::kExact >= carries);
      CHECK(fault.hears);
    }
    pair.carries[1] = kMtu;
    pair.run(std::chrono::seconds(90));
    CHECK(pair.faults(0).empty());
    CHECK(pair.faults(1).empty());
  }
}

TEST_CASE("path probe: nothing passes, or one way only") {
  Pair pair;
  pair.carries = {0, 0};
  pair.run(std::chrono::seconds(5));
  CHECK(pair.faults(0).empty());
  pair.run(std::chrono::seconds(12));
  CHECK(pair.faults(0).empty());  // one round is not enough: an agent may be starting
  pair.run(std::chrono::seconds(23));
  REQUIRE(pair.faults(0).size() == 1);
  CHECK(pair.faults(0)[0].passes == 0);
  CHECK_FALSE(pair.faults(0)[0].hears);
  pair.carries = {0, kMtu};
  pair.run(std::chrono::seconds(60));
  CHECK(pair.faults(0)[0].hears);
  CHECK_FALSE(pair.faults(1)[0].hears);
}

TEST_CASE("path probe: spoiled checksums are told from a closed port") {
  for (const size_t sender : {0, 1}) {
    Pair pair;
    pair.spoils[sender] = true;
    pair.run(std::chrono::seconds(60));
    for (size_t me = 0; me < 2; ++me) {
      REQUIRE(pair.faults(me).size() == 1);
      CHECK(pair.faults(me)[0].spoiled);
      CHECK(pair.faults(me)[0].passes == 0);
    }
    pair.carries = {0, 0};
    pair.run(std::chrono::seconds(60));
    CHECK_FALSE(pair.faults(0)[0].spoiled);
    pair.spoils[sender] = false;
    pair.carries = {kMtu, kMtu};
    pair.run(std::chrono::seconds(60));
    CHECK(pair.faults(0).empty());
  }
}

TEST_CASE("path probe: loss of single datagrams is no fault") {
  Pair pair;
  Rng rng(7);
  size_t accused = 0;
  for (int i = 0; i < 6'000; ++i) {
    pair.carries = {kMtu, rng.chance(1, 5) ? 0 : kMtu};
    pair.run(kStep * 3);
    accused += pair.faults(0).size() + pair.faults(1).size();
  }
  CHECK(accused == 0);
}

TEST_CASE("path probe: only peers are answered, and only what was asked counts") {
  Pair pair;
  std::vector<PathProbe::Send> sends;
  while (sends.empty()) {
    pair.now += kStep;
    pair.probes[0].advance(pair.now, sends);
  }
  const Bytes ask = sends.front().datagram;
  std::vector<PathProbe::Send> out;
  PathProbe& other = pair.probes[1];
  other.received(bridge(1), *Ipv4::parse("10.193.0.1"), ask, pair.now, out);
  other.received(bridge(5), bridge(0), ask, pair.now, out);
  other.received(bridge(1), bridge(0), as_bytes("kithpath"), pair.now, out);
  other.received(bridge(1), bridge(0), as_bytes("something else, long enough to be one"), pair.now,
                 out);
  CHECK(out.empty());
  Bytes forged = ask;
  forged[8] = 2;
  forged[10] ^= 1;
  for (int i = 0; i < 500; ++i) {
    pair.now += kStep;
    pair.probes[0].advance(pair.now, out);
    pair.probes[0].received(bridge(0), bridge(1), forged, pair.now, out);
  }
  REQUIRE(pair.faults(0).size() == 1);
  CHECK(pair.faults(0)[0].passes == 0);
}

TEST_CASE(
    "path probe: who asks on a network that is up is answered, asked or not, and not too often") {
  Pair pair;
  pair.probes[1].set_peers({}, pair.now);
  pair.run(std::chrono::seconds(60));
  CHECK(pair.faults(0).empty());
  std::vector<PathProbe::Send> asked;
  while (asked.empty()) {
    pair.now += kStep;
    pair.probes[0].advance(pair.now, asked);
  }
  std::vector<PathProbe::Send> answers;
  for (size_t i = 0; i < 2 * PathProbe::kMaxAnswers; ++i)
    pair.probes[1].received(bridge(1), bridge(0), asked[0].datagram, pair.now, answers);
  CHECK(answers.size() == PathProbe::kMaxAnswers);
}

TEST_CASE("path probe: a peer that goes takes its fault along") {
  Pair pair;
  pair.carries = {0, 0};
  pair.run(std::chrono::seconds(40));
  CHECK(pair.faults(0).size() == 1);
  pair.probes[0].set_peers({}, pair.now);
  CHECK(pair.faults(0).empty());
  CHECK(pair.probes[0].next_deadline() == kNever);
}

}  // namespace path_probe_test
