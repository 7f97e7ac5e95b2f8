#include "api/route.h"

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

}  // namespace kith
