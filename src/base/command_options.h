#pragma once

#include <string>
#include <string_view>

namespace kith {

/// A command in backticks, with `options` before the closing one. They are empty, or begin with a
/// space.
[[nodiscard]] inline std::string suggested(std::string quoted, std::string_view options) {
  return quoted.insert(quoted.size() - 1, options);
}

}  // namespace kith
