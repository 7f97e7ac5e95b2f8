#include "schedules/schedule.h"

#include <algorithm>

namespace kith {
namespace {

constexpr int64_t kDaySeconds = 86'400;
// A clock outside these years has not been set.
constexpr WallTime kYear2020{1'577'836'800'000};
constexpr WallTime kYear2200{7'258'118'400'000};

}  // namespace

Result<Schedule> Schedule::parse(std::string_view cron, const std::string& zone,
                                 const TimeZones& zones) {
  const auto fields = parse_cron(cron);
  if (!fields) return fail(fields.error());
  if (zone.empty() || zone == "UTC" || zone == "Etc/UTC") return Schedule(*fields, nullptr);
  if (!zones) return fail(ErrorCode::kNotFound, "time zone '" + zone + "' is not known here");
  auto rules = zones(zone);
  if (!rules) return fail(rules.error());
  return Schedule(*fields, std::move(*rules));
}

WallTime Schedule::next_after(WallTime time) const {
  const int64_t after = std::clamp(time, WallTime{}, kYear2200).ms / 1000;
  if (!zone_) return {next_match(cron_, after) * 1000};
  // If the clocks are about to go back, an earlier local time comes again.
  int64_t local =
      std::min(zone_->to_local(after), zone_->to_local(after + kDaySeconds) - kDaySeconds);
  for (int64_t repeated = INT64_MAX;;) {
    local = next_match(cron_, local);
    const auto [first, last] = zone_->to_utc(local);
    if (first > after) return {std::min(first, repeated) * 1000};
    if (last > after && cron_.every_hour()) repeated = std::min(repeated, last);
  }
}

Schedule::Standing Schedule::standing(std::span<const WallTime> handled, WallTime now) const {
  Standing out;
  out.next = next_after(now);
  out.wait = kClockPoll;
  if (now < kYear2020 || now >= kYear2200) return out;
  std::optional<WallTime> last;
  for (const WallTime time : handled)
    if (time.ms <= now.ms + kFutureTolerance.count()) last = std::max(last.value_or(time), time);
  const WallTime first = next_after(last.value_or(WallTime{now.ms - 2 * kClockPoll.count()}));
  out.next = std::max(out.next, first);
  out.wait = std::min(std::chrono::milliseconds(out.next.ms - now.ms), kClockPoll);
  if (first > now) return out;
  out.missed = first;
  out.overdue = now.ms - first.ms > kOverdueAfter.count();
  // By bisection, since an outage may have missed millions. Nothing is due in (bound, now].
  WallTime due = first;
  for (WallTime bound = now; next_after(due) <= now;) {
    const WallTime middle{due.ms + (bound.ms - due.ms) / 2};
    if (const WallTime later = next_after(middle); later <= now)
      due = later;
    else
      bound = middle;
  }
  out.due = due;
  return out;
}

}  // namespace kith
