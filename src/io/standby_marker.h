#pragma once

// A dangling symbolic link in the place of data that is on another host. Docker can neither mount
// it nor create a folder there, and `stat` reports the path as missing.

#include <unistd.h>

#include <array>
#include <filesystem>
#include <string>
#include <string_view>

namespace kith {

/// Begins the link's target; the rest is for people.
constexpr std::string_view kStandbyMarker = "/kith-standby/";

/// Before a folder's name: the private folder beside it that holds its standby copy.
constexpr std::string_view kStandbyFolder = ".kith-standby-";

[[nodiscard]] inline bool is_standby_marker(const std::string& path) {
  std::array<char, kStandbyMarker.size()> target{};
  return readlink(path.c_str(), target.data(), target.size()) > 0 &&
         std::string_view(target.data(), target.size()) == kStandbyMarker;
}

/// Leaves anything else alone. False if there was none.
inline bool remove_standby_marker(const std::string& path) {
  return is_standby_marker(path) && unlink(path.c_str()) == 0;
}

/// Whether the folder has markers and standby copies, at most `depth` folders down, and no more.
[[nodiscard]] inline bool holds_only_standbys(const std::string& folder, int depth = 8) {
  std::error_code failed;
  bool any = false;
  for (std::filesystem::directory_iterator at(folder, failed), end; !failed && at != end;
       at.increment(failed), any = true) {
    const std::string name = at->path().filename();
    if (name.starts_with(kStandbyFolder) || name.ends_with(".kith-copy-stage")) continue;
    if (at->is_symlink(failed) ? !is_standby_marker(at->path())
                               : depth == 0 || !holds_only_standbys(at->path(), depth - 1))
      return false;
  }
  return any && !failed;
}

}  // namespace kith
