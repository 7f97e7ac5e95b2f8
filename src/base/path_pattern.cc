#include "base/path_pattern.h"

#include <fnmatch.h>

#include <algorithm>

namespace kith {
namespace {

constexpr std::string_view kAnyNames = "**";

/// Empty at the end.
std::string take_path_name(std::string_view& path) {
  path.remove_prefix(std::min(path.size(), path.find_first_not_of('/')));
  std::string name(path.substr(0, path.find('/')));
  path.remove_prefix(name.size());
  return name;
}

bool has_open_bracket_or_escape(std::string_view name) {
  bool open = false;
  for (size_t at = 0; at < name.size(); ++at) {
    if (name[at] == '\\') {
      if (++at == name.size()) return true;
    } else {
      open = name[at] == '[' || (open && name[at] != ']');
    }
  }
  return open;
}

}  // namespace

Result<PathPattern> PathPattern::parse(std::string_view text) {
  const auto invalid = [](const std::string& why) { return fail(ErrorCode::kInvalid, why); };
  if (text.size() > kMaxLength)
    return invalid("is longer than " + std::to_string(kMaxLength) + " bytes");
  PathPattern out;
  for (std::string name; !(name = take_path_name(text)).empty();) {
    if (name == "." || name == "..") return invalid("has . or .. in it. Give the full path");
    if (has_open_bracket_or_escape(name))
      return invalid("has a [ without ], or ends with \\. Write \\[ or \\\\ for the character");
    out.names_.push_back(std::move(name));
  }
  if (out.names_.empty()) return invalid("names nothing");
  if (out.names_.size() > kMaxNames)
    return invalid("has more than " + std::to_string(kMaxNames) + " names");
  // The folder itself stays.
  if (out.names_.back() == kAnyNames) out.names_.back() = "*";
  return out;
}

std::string PathPattern::literal(std::string_view path) {
  std::string out;
  for (const char c : path) {
    if (c == '*' || c == '?' || c == '[' || c == '\\') out += '\\';
    out += c;
  }
  return out;
}

uint64_t PathPattern::states_after(std::string_view path) const {
  const auto bit = [](size_t index) { return uint64_t{1} << index; };
  for (uint64_t states = 1;;) {
    for (size_t i = 0; i < names_.size(); ++i)
      if ((states & bit(i)) != 0 && names_[i] == kAnyNames) states |= bit(i + 1);
    const std::string name = take_path_name(path);
    if (name.empty() || states == 0) return states;
    uint64_t next = states & bit(names_.size());
    for (size_t i = 0; i < names_.size(); ++i) {
      if ((states & bit(i)) == 0) continue;
      if (names_[i] == kAnyNames)
        next |= bit(i);
      else if (fnmatch(names_[i].c_str(), name.c_str(), 0) == 0)
        next |= bit(i + 1);
    }
    states = next;
  }
}

bool PathPattern::covers(std::string_view path) const {
  return states_after(path) >> names_.size() != 0;
}

std::vector<std::string> PathPattern::below(std::string_view folder) const {
  const uint64_t states = states_after(folder);
  std::vector<std::string> out;
  for (size_t first = 0; first < names_.size(); ++first) {
    // The rest that begins with the `**` before it includes this one.
    if ((states >> first & 1) == 0 || (first > 0 && names_[first - 1] == kAnyNames)) continue;
    std::string& rest = out.emplace_back(names_[first]);
    for (size_t i = first + 1; i < names_.size(); ++i) rest += "/" + names_[i];
  }
  return out;
}

}  // namespace kith
