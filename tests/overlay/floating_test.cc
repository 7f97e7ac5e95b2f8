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
