#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "base/result.h"

namespace kith::copier {

/// Inode numbers, of any file system: Btrfs gives a file two device numbers, and a wrong match
/// costs only a look at a stamp.
struct OpenFiles {
  std::set<uint64_t> writable;  ///< open for writing, or mapped and shared
  std::set<uint64_t> mapped;    ///< mapped, shared and writable
};

/// A process that has ended has none. Those of other users need CAP_SYS_PTRACE.
[[nodiscard]] Result<OpenFiles> open_files_of(const std::vector<int>& processes);
/// Of all processes that the copier can see, in containers or not.
[[nodiscard]] Result<OpenFiles> open_files_of_host();

}  // namespace kith::copier
