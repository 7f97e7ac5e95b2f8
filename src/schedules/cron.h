#pragma once

#include <cstdint>
#include <string_view>

#include "base/result.h"

namespace kith {

constexpr size_t kMaxCronText = 256;

/// The five fields of crontab(5). Bit N of a field is set if the value N matches.
struct Cron {
  uint64_t minutes = 0;
  uint64_t hours = 0;
  uint64_t days = 0;        ///< of the month, from 1
  uint64_t months = 0;      ///< from 1
  uint64_t weekdays = 0;    ///< 0 is Sunday
  bool either_day = false;  ///< neither day field begins with `*`, so one of them has to match

  bool operator==(const Cron&) const = default;
  [[nodiscard]] bool every_hour() const { return hours == (uint64_t{1} << 24) - 1; }
  /// Both day fields leave days out, and both have to match, as for `*/2` with `mon`.
  [[nodiscard]] bool needs_both_days() const {
    return !either_day && days != (uint64_t{1} << 32) - 2 && weekdays != (1U << 7) - 1;
  }
};

/// Five fields, or a word such as `@daily`. Refuses a date that never comes, such as 30 February.
[[nodiscard]] Result<Cron> parse_cron(std::string_view text);

/// The first match later than `local`, in seconds since 1970 on a clock that never jumps. `cron`
/// is from parse_cron.
[[nodiscard]] int64_t next_match(const Cron& cron, int64_t local);

}  // namespace kith
