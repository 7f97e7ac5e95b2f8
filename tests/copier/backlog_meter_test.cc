#include "copier/send/backlog_meter.h"

#include <doctest/doctest.h>

namespace kith::copier::backlog_meter_test {

using namespace std::chrono_literals;
using Cause = Backlog::Cause;

constexpr int64_t kMegabyte = 1'000'000;

struct MeteredLink {
  Instant now{100h};
  BacklogMeter meter;
  int shown = 0;

  /// At 2 MB/s.
  void send_for(Duration time) {
    for (const Instant until = now + time; now < until;)
      shown += meter.advance(kMegabyte / 5, kMegabyte / 5, now += 100ms) ? 1 : 0;
  }
  void begin(const BacklogMeter::Work& work) {
    meter.begin_round(now);
    meter.begin_pass(work, now);
  }
};

TEST_CASE_FIXTURE(MeteredLink, "backlog: a round that keeps up has none") {
  begin({.bytes = 4 * kMegabyte});
  send_for(2s);
  meter.end_round(now);
  CHECK(shown == 0);
  CHECK_FALSE(meter.backlog());
}

TEST_CASE_FIXTURE(MeteredLink, "backlog: an import is measured until a round is short again") {
  begin({.bytes = 100 * kMegabyte, .growth = 100 * kMegabyte});
  send_for(10s);
  CHECK(shown == 8);
  CHECK(meter.backlog() == Backlog{Cause::kNewFiles, 80 * kMegabyte, 2 * kMegabyte});
  CHECK(meter.backlog().time_left() == 40s);
  send_for(40s);
  meter.begin_pass({.bytes = 1000, .link_was_slow = true}, now);
  meter.end_round(now);
  CHECK(meter.backlog() == Backlog{Cause::kNewFiles});
  begin({.bytes = 1000});
  meter.end_round(now);
  CHECK_FALSE(meter.backlog());
}

TEST_CASE_FIXTURE(MeteredLink, "backlog: a download that outruns the link blames the link") {
  begin({.bytes = 10 * kMegabyte, .growth = 10 * kMegabyte});
  send_for(5s);
  meter.begin_pass({.bytes = 30 * kMegabyte, .growth = 30 * kMegabyte, .link_was_slow = true}, now);
  CHECK(meter.backlog().cause == Cause::kSlowLink);
}

TEST_CASE_FIXTURE(MeteredLink, "backlog: a refused round keeps its bytes, and has no time") {
  begin({.bytes = 10 * kMegabyte});
  for (int tries = 0; tries < 2; ++tries) {
    meter.stall(Cause::kNoRoom);
    CHECK(meter.backlog() == Backlog{Cause::kNoRoom, 10 * kMegabyte});
    CHECK_FALSE(meter.backlog().time_left());
  }
}

TEST_CASE("backlog: a cause of a later version is read as another one") {
  CHECK(backlog_cause_from(to_string(Cause::kNeededRoom)) == Cause::kNeededRoom);
  CHECK(backlog_cause_from("") == Cause::kNone);
  CHECK(backlog_cause_from("sunspots") == Cause::kOther);
}

}  // namespace kith::copier::backlog_meter_test
