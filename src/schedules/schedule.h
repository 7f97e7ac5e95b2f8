#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/instant.h"
#include "base/time_zone.h"
#include "schedules/cron.h"

namespace kith {

/// A recorded time that is further ahead of the clock than this is ignored.
constexpr std::chrono::milliseconds kFutureTolerance = std::chrono::minutes(5);
/// A run that has not begun this long after its time is overdue.
constexpr std::chrono::milliseconds kOverdueAfter = std::chrono::minutes(10);
/// The longest wait before the wall clock is read again, since it may be stepped.
constexpr std::chrono::milliseconds kClockPoll = std::chrono::seconds(20);

/// When something runs. A run is identified by its due time. A local time that daylight saving
/// skips is due at the jump. A repeated one is due once, unless the schedule names every hour.
class Schedule {
 public:
  struct Standing {
    std::optional<WallTime> due;     ///< the run to begin now: of several missed ones, the latest
    std::optional<WallTime> missed;  ///< the earliest of those
    bool overdue = false;            ///< `missed` is older than kOverdueAfter
    WallTime next;                   ///< the first run that is not due yet
    Duration wait{};                 ///< until `next`, and at most kClockPoll
  };

  /// An empty `zone` is UTC, which needs no `zones`. kInvalid: a text is wrong. kNotFound: this
  /// host lacks the zone.
  [[nodiscard]] static Result<Schedule> parse(std::string_view cron, const std::string& zone,
                                              const TimeZones& zones);

  /// The first due time later than `time`.
  [[nodiscard]] WallTime next_after(WallTime time) const;

  /// `handled`, in any order: when the schedule was set, and the due times of the last runs. None
  /// of these is due again, whatever the clock does, and one from the future blocks no other.
  /// The caller begins no run while its clock is skewed: see StatusReport::clock_skew.
  [[nodiscard]] Standing standing(std::span<const WallTime> handled, WallTime now) const;

 private:
  Schedule(const Cron& cron, std::shared_ptr<const TimeZone> zone)
      : cron_(cron), zone_(std::move(zone)) {}

  Cron cron_;
  std::shared_ptr<const TimeZone> zone_;  ///< null: UTC
};

}  // namespace kith
