// Who holds a floating address, how it is taken, and how silence is detected.

#include "overlay/plan/floating.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <vector>

#include "overlay/plan/echo_probe.h"
#include "overlay/plan/floating_claim.h"
#include "three_hosts.h"

namespace kith::floating_test {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using Step = FloatingClaim::Step;

constexpr Ipv4 kFloating{0xc0a80135};
constexpr Ipv4 kOldHolder{0xc0a80102};

struct Claiming {
  Instant now{};
  FloatingClaim claim;

  explicit Claiming(Ipv4 from = {}) : claim({kFloating, from, 1, false}, false, now) {}

  /// `answer` is called for each probe.
  template <class Answer>
  std::vector<Step> run(Duration time, Answer answer) {
    std::vector<Step> all;
    for (const Instant end = now + time; now < end; now += milliseconds(10))
      for (const Step step : claim.advance(now)) {
        all.push_back(step);
        if (step == Step::kProbe) answer();
      }
    return all;
  }
  std::vector<Step> run(Duration time) {
    return run(time, [] {});
  }
};

}  // namespace

TEST_CASE("floating: tasks count most, then a drain, then who holds it already") {
  std::vector<FloatingCandidate> hosts = {{three_hosts::node(1), {}, 1, false, true, 0},
                                          {three_hosts::node(2), {}, 1, false, true, 4}};
  CHECK(best_holder(hosts, kFloating) == &hosts[1]);
  hosts[1].draining = true;
  CHECK(best_holder(hosts, kFloating) == hosts.data());
  hosts[1].serves = 2;
  CHECK(best_holder(hosts, kFloating) == &hosts[1]);
  CHECK(best_holder({}, kFloating) == nullptr);
}

TEST_CASE("floating: a free address is probed for, assigned, announced and renewed") {
  Claiming taking;
  CHECK(taking.run(milliseconds(320)) ==
        std::vector{Step::kProbe, Step::kProbe, Step::kProbe, Step::kAssign, Step::kAnnounce});
  CHECK(std::ranges::count(taking.run(seconds(10)), Step::kAssign) == 10);
  taking.claim.wish({kFloating, {}, 2, false}, taking.now);
  CHECK(std::ranges::count(taking.run(milliseconds(10)), Step::kAnnounce) == 1);
}

TEST_CASE("floating: an address is not taken while anything answers for it") {
  for (const bool member : {true, false}) {
    Claiming taking;
    const auto steps = taking.run(
        seconds(60), [&] { taking.claim.heard(Mac::of(kOldHolder), member, taking.now); });
    CHECK(std::ranges::count(steps, Step::kAssign) == 0);
    CHECK(taking.claim.other() == Mac::of(kOldHolder));
    (void)taking.run(seconds(15));
    CHECK(taking.claim.held());
  }
}

TEST_CASE("floating: an address that no member has held waits four seconds for a slow device") {
  for (const bool answers : {true, false}) {
    Claiming taking;
    taking.claim.wish({.address = kFloating, .first = true}, taking.now);
    (void)taking.run(milliseconds(3900));
    CHECK_FALSE(taking.claim.held());
    if (answers) taking.claim.heard(Mac::of(kOldHolder), false, taking.now);
    (void)taking.run(milliseconds(200));
    CHECK(taking.claim.held() == !answers);
  }
}

TEST_CASE("floating: a handover needs no probe, but a holder that was stalled probes again") {
  Claiming taking(kOldHolder);
  CHECK(taking.run(milliseconds(10)) ==
        std::vector{Step::kForwardToOldHolder, Step::kAssign, Step::kAnnounce});
  taking.now += FloatingClaim::kLifetime;
  CHECK(taking.run(milliseconds(10)) == std::vector{Step::kProbe});
}

TEST_CASE("floating: the side with the data insists, and the other one yields") {
  using enum FloatingStance;
  using Backends = std::vector<FloatingSide::Backend>;
  const auto stances = [](const Backends& backends) {  // of a majority, a half and a minority
    return std::vector{stance_of({true, false, true, backends}),
                       stance_of({false, false, true, backends}),
                       stance_of({false, true, true, backends})};
  };
  constexpr FloatingSide::Backend kPinnedHere{false, true, false};
  constexpr FloatingSide::Backend kPinnedThere{false, false, true};
  constexpr FloatingSide::Backend kPrimary{true, true, false};
  constexpr FloatingSide::Backend kStandby{true, false, true};
  constexpr FloatingSide::Backend kPromoted{true, true, true};
  CHECK(stances({}) == std::vector{kInsist, kNeutral, kYield});
  CHECK(stances({kPinnedHere}) == std::vector{kInsist, kInsist, kInsist});
  CHECK(stances({kPinnedThere}) == std::vector{kYield, kYield, kYield});
  CHECK(stances({kPinnedHere, kPinnedThere}) == std::vector{kInsist, kInsist, kYield});
  CHECK(stances({kPinnedThere, kPrimary}) == std::vector{kInsist, kInsist, kYield});
  CHECK(stances({kPinnedHere, kStandby}) == std::vector{kYield, kYield, kYield});
  CHECK(stances({kPromoted, kPrimary}) == std::vector{kInsist, kYield, kYield});
  CHECK(stance_of({.majority = true, .serves = false, .backends = {kPrimary}}) == kYield);
}

TEST_CASE(
    "floating: a host that insists takes the address from a rival, but from no other device") {
  const Mac rival = Mac::of(kOldHolder);
  for (const Mac from : {rival, Mac::of(kFloating)}) {
    Claiming taking;
    taking.claim.wish({.address = kFloating, .stance = FloatingStance::kInsist, .rivals = {rival}},
                      taking.now);
    const auto answer = [&] { taking.claim.heard(from, from == rival, taking.now); };
    (void)taking.run(seconds(10), answer);
    CHECK(std::ranges::count(taking.run(seconds(10), answer), Step::kAnnounce) ==
          (from == rival ? 10 : 0));
  }
}

TEST_CASE("floating: a host that yields holds the address in silence, unless it hears a rival") {
  const Mac rival = Mac::of(kOldHolder);
  Claiming taking;
  (void)taking.run(seconds(10));
  taking.claim.wish({.address = kFloating, .stance = FloatingStance::kYield, .rivals = {rival}},
                    taking.now);
  CHECK(taking.run(seconds(200)) == std::vector(200, Step::kAssign));
  for (int heard = 0; heard < 10; ++heard) {
    taking.claim.heard(rival, true, taking.now);
    CHECK(std::ranges::count(taking.run(seconds(2)), Step::kRemove) == (heard == 0 ? 1 : 0));
    CHECK_FALSE(taking.claim.held());
  }
  CHECK(std::ranges::count(taking.run(FloatingClaim::kRivalSilent), Step::kAnnounce) > 0);
}

TEST_CASE("echo: an address is silent within 3.5 s of its last answer, and not for a few losses") {
  EchoProbe probe;
  Instant now{};
  probe.set_targets({kOldHolder}, now);
  CHECK(probe.answering().empty());
  for (int asked = 0; asked < 100; now += milliseconds(10)) {
    if (!probe.advance(now).empty() && ++asked % EchoProbe::kMisses == 0)
      probe.answered(kOldHolder, now);
    REQUIRE(probe.silent().empty());
  }
  CHECK(probe.answering().contains(kOldHolder));
  for (const Instant end = now + milliseconds(3500); now <= end; now += milliseconds(10))
    (void)probe.advance(now);
  CHECK(probe.silent().contains(kOldHolder));
}

}  // namespace kith::floating_test
