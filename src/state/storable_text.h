#pragma once

#include <algorithm>
#include <cstdint>
#include <string>

#include "base/text.h"

namespace kith {

/// At most `limit` bytes that JSON stores unchanged. With others, a document would never seem
/// written. UTF-8 stays as it is, since a path in a printed command has to be right.
[[nodiscard]] inline std::string storable_text(const std::string& text, size_t limit) {
  std::string out = text.substr(0, limit);
  if (!is_utf8(out))
    std::ranges::replace_if(
        out, [](char c) { return static_cast<uint8_t>(c) > 126; }, '?');
  return out;
}

}  // namespace kith
