#pragma once

#include <set>
#include <string>
#include <vector>

#include "agent/config.h"

namespace kith {

/// A value that is well-formed but cannot work.
struct ConfigMistake {
  std::string key;
  std::string text;       ///< the value, and the fix
  std::string item = {};  ///< of a list
};

/// Released agents start with all of these, so they do not stop the agent. `written`: the keys that
/// the file sets. Of two values that conflict, one of those is blamed.
[[nodiscard]] std::vector<ConfigMistake> find_mistakes(const Config& config,
                                                       const std::set<std::string>& written);

}  // namespace kith
