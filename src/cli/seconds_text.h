#pragma once

#include <charconv>
#include <cstdint>
#include <string_view>

namespace kith {

constexpr uint64_t kSecondsADay = 86'400;

/// Of a number with one unit, such as `90s`, `30m`, `12h` or `7d`. Zero for any other text.
[[nodiscard]] inline uint64_t seconds_in(std::string_view text) {
  uint32_t count = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), count);
  if (error != std::errc()) return 0;
  const std::string_view unit(end, text.data() + text.size());
  return count * (unit == "s"   ? 1
                  : unit == "m" ? 60
                  : unit == "h" ? 3600
                  : unit == "d" ? kSecondsADay
                                : 0);
}

}  // namespace kith
