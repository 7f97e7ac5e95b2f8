#include "api/route.h"

#include <charconv>

namespace kith {
namespace {

std::string_view take_segment(std::string_view& path) {
  if (path.starts_with('/')) path.remove_prefix(1);
  const std::string_view segment = path.substr(0, path.find('/'));
  path.remove_prefix(segment.size());
  return segment;
}

}  // namespace

bool Route::matches_path(std::span<const std::string> segments) const {
  for (std::string_view rest = path; !rest.empty(); segments = segments.subspan(1)) {
    const std::string_view wanted = take_segment(rest);
    if (wanted.ends_with("...}")) return true;
    if (segments.empty() || (!wanted.starts_with('{') && wanted != segments.front())) return false;
  }
  return segments.empty();
}

bool Route::matches_method(std::string_view asked) const {
  return method == "*" || method == asked || (method == "GET" && asked == "HEAD");
}

std::vector<std::string> path_segments(std::string_view path) {
  std::vector<std::string> out;
  while (!path.empty()) out.emplace_back(take_segment(path));
  return out;
}

Answer<std::vector<std::string>> docker_path_segments(std::string_view path) {
  std::vector<std::string> out = path_segments(path);
  if (out.empty() || out.front().size() < 2 || out.front()[0] != 'v') return out;
  const std::string_view version = std::string_view(out.front()).substr(1);
  unsigned major = 0;
  unsigned minor = 0;
  const char* const last = version.data() + version.size();
  const auto [dot, bad_major] = std::from_chars(version.data(), last, major);
  if (bad_major != std::errc() || dot == last || *dot != '.') return out;
  const auto [end, bad_minor] = std::from_chars(dot + 1, last, minor);
  if (bad_minor != std::errc() || end != last) return out;
  if (major != 1 || minor < 24)
    return refuse(400, "client version " + std::string(version) +
                           " is too old. Minimum supported API version is 1.24, please upgrade "
                           "your client to a newer version");
  out.erase(out.begin());
  return out;
}

}  // namespace kith
