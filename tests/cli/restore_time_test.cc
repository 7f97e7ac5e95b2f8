#include "cli/snapshots/restore_time.h"

#include <doctest/doctest.h>

namespace kith::restore_time_test {

TEST_CASE("--at: spans, times of day and dates") {
  constexpr WallTime kEight{1'800'000'000'000};  // 2027-01-15 08:00 UTC
  const auto minutes_ago = [&](const char* text) -> int64_t {
    const auto at = parse_restore_time(text, kEight);
    return at ? (kEight.ms / 1000 - at->ms / 1000) / 60 : -1;
  };
  CHECK(minutes_ago("10m") == 10);
  CHECK(minutes_ago("3d") == 3 * 24 * 60);
  CHECK(minutes_ago("07:30Z") == 30);
  CHECK(minutes_ago("08:30+0100") == 30);
  CHECK(minutes_ago("09:00Z") == 23 * 60);
  CHECK(minutes_ago("2027-01-14T08:00:00Z") == 24 * 60);
  for (const char* wrong : {"", "10", "-5m", "25:00", "2026-02-30", "2028-01-01", "yesterday"})
    CHECK_MESSAGE(minutes_ago(wrong) == -1, wrong);
}

}  // namespace kith::restore_time_test
