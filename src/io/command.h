#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "base/result.h"

namespace kith {

struct CommandEnd {
  int status = 0;
  std::string output;
  std::string errors;  ///< what it said on stderr
};
constexpr int kNoSuchProgram = 127;                    ///< as `status`
constexpr size_t kMaxCommandOutput = 8 * 1024 * 1024;  ///< fails if it says more
constexpr std::chrono::seconds kMaxCommandTime{30};    ///< killed if it takes longer

/// Runs a program of the host's to its end and waits for it: never on the loop's thread. It is
/// looked for where administrators' programs are, too. `input` is what it reads. A failure of the
/// program is no failure of this.
[[nodiscard]] Result<CommandEnd> run_command(const std::vector<std::string>& words,
                                             const std::string& input = {},
                                             std::chrono::seconds limit = kMaxCommandTime);

}  // namespace kith
