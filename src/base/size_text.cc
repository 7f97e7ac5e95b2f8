#include "base/size_text.h"

#include <array>

namespace kith {

std::string size_text(int64_t bytes) {
  constexpr std::array kUnits = {" kB", " MB", " GB", " TB", " PB"};
  if (bytes < 1000) return std::to_string(bytes) + " B";
  size_t unit = 0;
  for (; bytes >= 1'000'000 && unit + 1 < kUnits.size(); ++unit) bytes /= 1000;
  return std::to_string(bytes / 1000) + "." + std::to_string(bytes % 1000 / 100) + kUnits[unit];
}

std::string span_text(Duration time) {
  using namespace std::chrono;
  if (time <= minutes(2)) return std::to_string(ceil<seconds>(time).count()) + " s";
  if (time <= hours(2)) return std::to_string(ceil<minutes>(time).count()) + " min";
  if (time <= days(2)) return std::to_string(ceil<hours>(time).count()) + " h";
  return std::to_string(ceil<days>(time).count()) + " days";
}

}  // namespace kith
