#include "snapshots/exclusions.h"

#include "base/path_pattern.h"
#include "state/in_place.h"
#include "state/parent_rest.h"

namespace kith {
namespace {

Result<PathPattern> setting_pattern(const std::string& text) {
  return PathPattern::parse(text.starts_with('/') ? text : "**/" + text);
}

}  // namespace

Status check_exclude_patterns(const std::vector<std::string>& patterns) {
  if (patterns.size() > kMaxExcludePatterns)
    return fail(ErrorCode::kInvalid, "--exclude: there are " + std::to_string(patterns.size()) +
                                         " patterns, and the limit is " +
                                         std::to_string(kMaxExcludePatterns));
  for (const std::string& text : patterns) {
    const auto pattern = setting_pattern(text);
    const std::string why =
        !pattern                 ? pattern.error().message
        : text.starts_with('!')  ? "begins with !, but nothing can be included again"
        : text.starts_with("~/") ? "begins with ~, which no shell has expanded. Give the full path"
        : text.find_first_not_of("*/") == std::string::npos ? "would leave everything out"
                                                            : "";
    if (!why.empty())
      return fail(ErrorCode::kInvalid, "--exclude: '" + text.substr(0, 200) + "' " + why);
  }
  return {};
}

ItemExclusion exclusion_of(const StorageItem& item, const std::vector<std::string>& patterns,
                           const std::vector<std::string>& anchored) {
  ItemExclusion out;
  if (is_definition(item)) return out;
  const bool is_path = item.kind == StorageItem::Kind::kPath;
  const std::string above = is_path ? item.name.substr(0, item.name.rfind('/')) : "";
  const std::string name = on_disk(item.name);
  const auto add = [&](const PathPattern& pattern) {
    for (std::string& rest : pattern.below(name)) out.below.push_back(std::move(rest));
  };
  for (const std::string& text : patterns) {
    const auto pattern = setting_pattern(text);
    if (!pattern || (text.starts_with('/') && !is_path)) continue;
    // `cache` does not leave out all projects of a disk that is mounted at /mnt/cache.
    if (pattern->covers(name) && (text.starts_with('/') || !pattern->covers(above)))
      out.whole = text;
    add(*pattern);
  }
  for (const std::string& text : anchored)
    if (const auto pattern = PathPattern::parse(text); pattern && text.starts_with('/') == is_path)
      add(*pattern);
  return out;
}

}  // namespace kith
