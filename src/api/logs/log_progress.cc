#include "api/logs/log_progress.h"

#include <algorithm>

namespace kith {

bool LogProgress::take(const std::string& task, LogOutput output, std::string_view stamp) {
  auto at = places_.find({task, output});
  if (at == places_.end()) {
    if (places_.size() >= kMaxPlaces) return true;
    at = places_.emplace(std::pair(task, output), Place{}).first;
  }
  Place& place = at->second;
  if (place.again) {
    if (stamp < place.stamp) return false;
    if (stamp == place.stamp && place.known > 0) {
      --place.known;
      return false;
    }
    place.again = false;
  }
  if (stamp == place.stamp) {
    ++place.said;
  } else {
    place.stamp = stamp;
    place.said = 1;
  }
  return true;
}

std::map<std::string, std::string> LogProgress::again(const std::set<std::string>& tasks) {
  std::map<std::string, std::string> last;
  for (auto& [key, place] : places_) {
    if (!tasks.contains(key.first)) continue;
    place.again = true;
    place.known = place.said;
    std::string& stamp = last[key.first];
    stamp = std::max(stamp, place.stamp);
  }
  return last;
}

void LogProgress::keep(const std::set<std::string>& tasks) {
  std::erase_if(places_, [&](const auto& item) { return !tasks.contains(item.first.first); });
}

}  // namespace kith
