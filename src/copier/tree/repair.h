#pragma once

#include <string>
#include <vector>

#include "copier/tree/root.h"

namespace kith::copier {

struct Repairs {
  std::vector<std::string> restored;
  std::vector<std::string> skipped;  ///< they were written to since
};

/// Writes each file of `good` over the one at its path in `damaged`, if that has the same size and
/// time or is missing. It writes in place, so hard links and mounts of the file see the repair.
[[nodiscard]] Result<Repairs> repair_files(const Root& good, const Root& damaged);

}  // namespace kith::copier
