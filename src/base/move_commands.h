#pragma once

#include <algorithm>
#include <string>
#include <vector>

namespace kith {

/// One command for each of the first few hosts, joined by "or". `arguments` precede the host.
[[nodiscard]] inline std::string move_commands(const std::string& arguments,
                                               std::vector<std::string> hosts) {
  constexpr size_t kMost = 4;
  std::ranges::sort(hosts);
  hosts.resize(std::min(hosts.size(), kMost));
  std::string out;
  for (const std::string& host : hosts)
    out += std::string(out.empty() ? "" : " or ") + "`kith move " + arguments + " " + host + "`";
  return out.empty() ? "`kith move` (no host can take it now)" : out;
}

}  // namespace kith
