#include "state/points.h"

namespace kith {

bool can_drop(const std::vector<Point>& points, size_t index) {
  // The point before it takes over what it has saved, and a sealed one has no use for that.
  return index == 0 ||
         (index + 1 < points.size() && points[index].sealed == 0 && points[index - 1].sealed == 0);
}

size_t first_expired(const std::vector<Point>& points, int64_t now) {
  constexpr int64_t kHourMs = 3'600'000;
  constexpr int64_t kDayMs = 24 * kHourMs;
  constexpr int64_t kYear2026 = 1'767'225'600'000;  // an earlier clock has not been set
  for (size_t i = 0; i < points.size(); ++i) {
    const Point& point = points[i];
    const bool is_last = i + 1 == points.size();
    // A point counts from when it ceased to be the present, so a quiet project keeps its last one.
    const int64_t until = point.sealed != 0 ? point.sealed : is_last ? now : points[i + 1].at;
    const bool hourly = point.sealed != 0 || until / kHourMs != point.at / kHourMs;
    const bool is_wanted = now < point.stays || now - until < (hourly ? kDayMs : kHourMs);
    const bool from_the_future = now > kYear2026 && points.back().at > now + kDayMs;
    if ((!is_wanted || from_the_future) && can_drop(points, i)) return i;
  }
  return points.size();
}

}  // namespace kith
