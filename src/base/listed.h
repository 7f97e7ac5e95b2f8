#pragma once

#include <algorithm>
#include <string>
#include <vector>

namespace kith {

/// `a, b and c`, for people; a long list is cut short.
[[nodiscard]] inline std::string listed(const std::vector<std::string>& words) {
  constexpr size_t kMost = 8;
  const size_t shown = std::min(words.size(), kMost);
  std::string out;
  for (size_t i = 0; i < shown; ++i)
    out += (i == 0 ? "" : i + 1 == words.size() ? " and " : ", ") + words[i];
  return shown == words.size() ? out
                               : out + " and " + std::to_string(words.size() - shown) + " more";
}

}  // namespace kith
