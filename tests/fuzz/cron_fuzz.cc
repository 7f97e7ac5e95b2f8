// Cron fields. Whatever is accepted has due times, and no time is due twice.

#include <array>

#include "fuzz.h"
#include "schedules/schedule.h"

using namespace kith;
using fuzz::must;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto schedule = Schedule::parse(as_text({data, size}), {}, {});
  if (!schedule) {
    must(schedule.error().code == ErrorCode::kInvalid);
    must(schedule.error().message.size() < 3 * kMaxCronText);
    return 0;
  }
  const WallTime set{1'800'000'000'000 + static_cast<int64_t>(size) * 123'456'789};
  const WallTime first = schedule->next_after(set);
  const WallTime second = schedule->next_after(first);
  must(set < first && first < second && first.ms % 60'000 == 0);
  must(schedule->next_after({first.ms - 1}) == first);
  must(schedule->standing(std::array{set}, second).due == second);
  must(!schedule->standing(std::array{set, second}, second).due);
  return 0;
}
