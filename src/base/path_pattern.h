#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace kith {

/// A pattern as restic's: `*`, `?` and `[a-z]` within a name, and `**` for any number of names.
/// It begins at the first name of a path. Leading and repeated slashes mean nothing.
class PathPattern {
 public:
  static constexpr size_t kMaxNames = 60;
  static constexpr size_t kMaxLength = 4096;

  /// The error says what is wrong, without the pattern.
  [[nodiscard]] static Result<PathPattern> parse(std::string_view text);
  /// The pattern that matches only this path.
  [[nodiscard]] static std::string literal(std::string_view path);

  /// Whether it matches the path, or a folder above it.
  [[nodiscard]] bool covers(std::string_view path) const;
  /// The patterns that match the same names below `folder`, from there on.
  [[nodiscard]] std::vector<std::string> below(std::string_view folder) const;

 private:
  /// Bit N: the first N of `names_` can have matched. The last bit stays once it is set.
  [[nodiscard]] uint64_t states_after(std::string_view path) const;

  std::vector<std::string> names_;
};

/// Of two mount targets.
[[nodiscard]] inline bool same_path(std::string_view a, std::string_view b) {
  for (std::string_view* path : {&a, &b})
    while (path->ends_with('/')) path->remove_suffix(1);
  return a == b;
}

}  // namespace kith
