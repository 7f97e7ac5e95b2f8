#pragma once

// A dangling symbolic link in the place of data that is on another host. Docker can neither mount
// it nor create a folder there, and `stat` reports the path as missing.

#include <unistd.h>

#include <array>
#include <string>
#include <string_view>

namespace kith {

/// Begins the link's target; the rest is for people.
constexpr std::string_view kStandbyMarker = "/kith-standby/";

[[nodiscard]] inline bool is_standby_marker(const std::string& path) {
  std::array<char, kStandbyMarker.size()> target{};
  return readlink(path.c_str(), target.data(), target.size()) > 0 &&
         std::string_view(target.data(), target.size()) == kStandbyMarker;
}

/// Leaves anything else alone. False if there was none.
inline bool remove_standby_marker(const std::string& path) {
  return is_standby_marker(path) && unlink(path.c_str()) == 0;
}

}  // namespace kith
