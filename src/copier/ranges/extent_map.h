#pragma once

#include <vector>

#include "copier/ranges/block_set.h"

namespace kith::copier {

/// Where a file's data lies on its disk. Truncation, holes and clones change that and dirty no
/// page.
class ExtentMap {
 public:
  static constexpr size_t kMaxExtents = 250'000;

  /// Gives the blocks that lie elsewhere than at the last call; all, if that cannot be known.
  [[nodiscard]] BlockSet update(int fd, uint64_t size);
  [[nodiscard]] bool known() const { return known_; }
  /// Reading this many bytes takes about as long as an update.
  [[nodiscard]] int64_t cost() const { return std::ssize(extents_) * 2048; }

 private:
  struct Extent {
    uint64_t begin;
    uint64_t end;
    uint64_t shift;  ///< from the offset in the file to that on the disk
  };
  [[nodiscard]] bool read(int fd, uint64_t size, BlockSet& unplaced);

  std::vector<Extent> extents_;  ///< without those that read as zeros
  bool known_ = false;
};

}  // namespace kith::copier
