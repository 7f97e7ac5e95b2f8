#pragma once

#include <cstdint>
#include <string>

namespace kith {

/// The file system under Docker's data or under the agent's.
struct DiskUse {
  std::string use;  ///< `docker` or `data_dir`
  std::string path;
  uint64_t size_bytes = 0;
  uint64_t available_bytes = 0;
  uint64_t inodes = 0;  ///< 0: the file system has no fixed number
  uint64_t available_inodes = 0;

  /// Pulls and writes fail, or are about to.
  [[nodiscard]] bool full() const;
  [[nodiscard]] bool nearly_full() const;
  /// For people. If the disk is full or nearly so, it ends with the fix.
  [[nodiscard]] std::string text(const std::string& host) const;
};

}  // namespace kith
