#include "base/odd_blanks.h"

#include <algorithm>
#include <array>
#include <utility>

namespace kith {
namespace {

constexpr size_t kMaxFound = 20;

constexpr std::array<std::pair<std::string_view, std::string_view>, 6> kSpaces = {{
    {kNoBreakSpace, "a no-break space (U+00A0)"},
    {"\xE2\x80\x87", "a no-break space (U+2007)"},
    {"\xE2\x80\xAF", "a no-break space (U+202F)"},
    {"\xE2\x80\x89", "a thin space (U+2009)"},
    {"\xE2\x80\x8B", "a zero-width space (U+200B)"},
    {"\xE3\x80\x80", "an ideographic space (U+3000)"},
}};

/// Empty if the line is fine.
std::string advice_for(std::string_view line, const std::string& number) {
  const size_t indentation = line.find_first_not_of(" \t\r");
  if (indentation == line.npos || line[indentation] == '#') return {};
  if (line.substr(0, indentation).find('\t') != line.npos)
    return "line " + number + " is indented with a tab; YAML takes only spaces";
  char quote = 0;
  for (size_t at = 0; at < line.size(); ++at) {
    if (quote != 0) {
      if (line[at] == quote) quote = 0;
    } else if (line[at] == '"' || line[at] == '\'') {
      quote = line[at];
    } else if (line.substr(at).starts_with(" #")) {
      break;
    } else {
      for (const auto& [bytes, name] : kSpaces)
        if (line.substr(at).starts_with(bytes))
          return "line " + number + " has " + std::string(name) + "; type an ordinary space there";
    }
  }
  return {};
}

}  // namespace

std::vector<OddBlank> find_odd_blanks(std::string_view yaml) {
  std::vector<OddBlank> found;
  for (int number = 1; !yaml.empty() && found.size() < kMaxFound; ++number) {
    const std::string_view line = yaml.substr(0, yaml.find('\n'));
    yaml.remove_prefix(std::min(line.size() + 1, yaml.size()));
    if (std::string advice = advice_for(line, std::to_string(number)); !advice.empty())
      found.push_back({number, std::move(advice)});
  }
  return found;
}

}  // namespace kith
