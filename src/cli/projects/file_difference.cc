#include "cli/projects/file_difference.h"

#include <algorithm>
#include <sstream>
#include <vector>

namespace kith {
namespace {

constexpr size_t kMaxDifferingLines = 40;
constexpr size_t kMaxDifferingWidth = 200;

std::vector<std::string> shown_lines(const ProjectFile& file) {
  const std::string content = file.text();
  if (content.find('\0') != std::string::npos)
    return {"(binary, " + std::to_string(content.size()) + " bytes)"};
  std::vector<std::string> lines;
  std::istringstream in(content);
  for (std::string line; std::getline(in, line);) lines.push_back(line);
  return lines;
}

/// How many lines of each to skip until both go on alike; all, if that is too far.
std::pair<size_t, size_t> lines_to_skip(std::span<const std::string> a,
                                        std::span<const std::string> b) {
  for (size_t skipped = 0; skipped <= kMaxDifferingLines; ++skipped)
    for (size_t i = 0; i <= skipped && i < a.size(); ++i)
      if (skipped - i < b.size() && a[i] == b[skipped - i]) return {i, skipped - i};
  return {a.size(), b.size()};
}

}  // namespace

std::string file_difference(const ProjectFile& before, const ProjectFile& after) {
  if (after.absent()) return "\n    it is missing here";
  if (before.absent()) return "\n    the cluster has no such file";
  const std::vector<std::string> a = shown_lines(before);
  const std::vector<std::string> b = shown_lines(after);
  std::string out;
  size_t count = 0;
  const auto show = [&](const char* sign, const std::vector<std::string>& lines, size_t at) {
    if (++count <= kMaxDifferingLines)
      out += sign + std::to_string(at + 1) + ": " + lines[at].substr(0, kMaxDifferingWidth);
  };
  for (size_t i = 0, j = 0; i < a.size() || j < b.size(); ++i, ++j) {
    auto [removed, added] = lines_to_skip(std::span(a).subspan(i), std::span(b).subspan(j));
    while (removed-- != 0) show("\n    - ", a, i++);
    while (added-- != 0) show("\n    + ", b, j++);
  }
  if (count > kMaxDifferingLines) out += "\n    and more";
  return count != 0 ? out : "\n    its mode, owner or unprintable bytes differ";
}

}  // namespace kith
