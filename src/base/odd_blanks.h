#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace kith {

constexpr std::string_view kNoBreakSpace = "\xC2\xA0";

/// White space that looks like a space in an editor, and is none to YAML.
struct OddBlank {
  int line = 0;        ///< from 1
  std::string advice;  ///< names the line, the character and the fix
};

/// Tabs in indentation, and Unicode spaces outside comments and quotes. At most one for each line,
/// and the first 20.
[[nodiscard]] std::vector<OddBlank> find_odd_blanks(std::string_view yaml);

}  // namespace kith
