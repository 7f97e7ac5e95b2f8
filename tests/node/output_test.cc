#include <doctest/doctest.h>

#include "node/output/part_output.h"

namespace kith::output_test {

using namespace std::chrono_literals;
using Phase = PartOutput::Phase;
using Kind = OutputEvent::Kind;

/// A part that could be synchronous, under a lease.
struct LeasedPart {
  LeasedPart() {
    wish.terms.senders = {7};
    wish.terms.lease = SlotKey{"db", 1, {}};
  }

  void follow() { part.follow(wish, part.id() + 1, now); }
  void handle(Kind kind, const std::string& obstacle = {}) {
    part.handle({part.id(), kind, obstacle}, now);
  }
  void pass(Duration time) {
    now.mono += time;
    now.wall.ms += time / 1ms;
  }
  void become_synchronous() {
    follow();
    REQUIRE(part.phase() == Phase::kOrdered);
    handle(Kind::kInForce);
    REQUIRE(part.phase() == Phase::kSynchronous);
  }
  /// Goes on to the instant of the next order, and gives how long that took.
  Duration pause_after(Kind kind) {
    handle(kind);
    if (part.phase() == Phase::kWithdrawing) part.withdrawn();
    follow();
    REQUIRE(part.next_try() != kNever);
    const Duration pause = part.next_try() - now.mono;
    pass(pause - 1ms);
    follow();
    CHECK_FALSE(part.has_order());
    pass(1ms);
    return pause;
  }
  Duration pause_after_fallback() {
    become_synchronous();
    return pause_after(Kind::kLate);
  }

  PartOutput part;
  PartOutput::Wish wish;
  Now now{Instant{} + 24h, WallTime{1'000'000}};
};

TEST_CASE_FIXTURE(LeasedPart, "output: the pause after a fallback doubles, up to five minutes") {
  for (const Duration pause : {10s, 20s, 40s, 80s, 160s, 300s, 300s})
    CHECK(pause_after_fallback() == pause);
  CHECK(part.status().fallbacks == 7);
}

TEST_CASE_FIXTURE(LeasedPart, "output: an hour without a fallback makes the pause short again") {
  CHECK(pause_after_fallback() == 10s);
  pass(1h - 10s - 1ms);
  CHECK(pause_after_fallback() == 20s);
  pass(1h - 20s);
  CHECK(pause_after_fallback() == 10s);
}

TEST_CASE_FIXTURE(LeasedPart, "output: a part that keeps falling back stays lacking") {
  const WallTime begun = now.wall;
  for (int i = 0; i < 20; ++i) pause_after_fallback();
  become_synchronous();
  follow();
  CHECK(part.status().lacking_since == begun);
  CHECK(part.next_try() == now.mono + 5min);
  pass(5min);
  follow();
  CHECK(part.status().lacking_since == WallTime{});
  // A restart of a container is no fallback.
  pause_after(Kind::kOutdated);
  CHECK(part.status().lacking_since != WallTime{});
  become_synchronous();
  CHECK(part.status().lacking_since == WallTime{});
}

TEST_CASE_FIXTURE(LeasedPart, "output: a choice or a limit is no lack") {
  using enum AsyncCause;
  for (const AsyncCause cause : {kOff, kDistant, kSdCard, kTooMany}) {
    wish.obstacle = kNoCurrentCopy;
    follow();
    CHECK(part.status().lacking_since == now.wall);
    wish.obstacle = cause;
    follow();
    CHECK(part.status().lacking_since == WallTime{});
    pass(2h);
  }
}

TEST_CASE_FIXTURE(LeasedPart, "output: a change of containers or a broken link is no fallback") {
  become_synchronous();
  CHECK(pause_after(Kind::kOutdated) == 300ms);
  become_synchronous();
  wish.obstacle = AsyncCause::kNoCurrentCopy;
  follow();
  CHECK(part.status().cause == AsyncCause::kNoCurrentCopy);
  part.withdrawn();
  wish.obstacle = AsyncCause::kNone;
  CHECK(pause_after_fallback() == 10s);
  CHECK(part.status().fallbacks == 1);
}

TEST_CASE_FIXTURE(LeasedPart, "output: no order is given within 10 s of a slow round") {
  wish.slow_at = now.mono - 4s;
  follow();
  CHECK_FALSE(part.has_order());
  CHECK(part.status().cause == AsyncCause::kSlowRounds);
  CHECK(part.next_try() == now.mono + 6s);
  pass(6s);
  become_synchronous();
  CHECK(part.next_try() == kNever);
}

TEST_CASE_FIXTURE(LeasedPart, "output: rounds that stay slow defer an order by at most 30 s") {
  for (int second = 0; second < 30; ++second, pass(1s)) {
    wish.slow_at = now.mono;
    follow();
    REQUIRE_FALSE(part.has_order());
  }
  become_synchronous();
}

TEST_CASE_FIXTURE(LeasedPart, "output: an announced order stays until the voters know") {
  become_synchronous();
  const uint64_t id = part.id();
  wish.terms.senders = {8};
  follow();
  handle(Kind::kInForce);
  pass(1h);
  follow();
  CHECK(part.phase() == Phase::kWithdrawing);
  CHECK(part.id() == id);
  CHECK(part.terms().senders == std::vector<uint64_t>{7});
  CHECK(part.status().cause != AsyncCause::kNone);
  part.withdrawn();
  follow();
  CHECK(part.id() == id + 1);
  CHECK(part.terms() == wish.terms);
}

TEST_CASE_FIXTURE(LeasedPart, "output: an order that no voter knows of ends at once") {
  SUBCASE("it is not in force yet") follow();
  SUBCASE("there is no lease") {
    wish.terms.lease.reset();
    become_synchronous();
  }
  REQUIRE(part.has_order());
  handle(Kind::kLate);
  CHECK_FALSE(part.has_order());
}

TEST_CASE_FIXTURE(LeasedPart, "output: a refusal is shown until an order is in force") {
  follow();
  const WallTime since = part.status().since;
  handle(Kind::kRefused, "no tracepoints");
  follow();
  CHECK(part.next_try() == now.mono + 1min);
  pass(1min);
  follow();
  CHECK(part.phase() == Phase::kOrdered);
  CHECK(part.status().cause == AsyncCause::kUnsupported);
  CHECK(part.status().detail == "no tracepoints");
  CHECK(part.status().since == since);
  handle(Kind::kInForce);
  CHECK(part.status() == PublishedSync{.item = {}, .cause = AsyncCause::kNone, .since = now.wall});
}

TEST_CASE_FIXTURE(LeasedPart, "output: replies mostly wait after over half of two minutes") {
  become_synchronous();
  part.note_waits({}, now.mono);
  part.note_waits(61s, now.mono + 2min);
  CHECK(part.status().mostly_waits);
  part.note_waits(120s, now.mono + 4min);
  CHECK_FALSE(part.status().mostly_waits);
}

}  // namespace kith::output_test
