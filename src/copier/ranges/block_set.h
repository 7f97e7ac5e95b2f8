#pragma once

#include <map>

#include "copier/tree/ops.h"

namespace kith::copier {

/// Some blocks of one file.
struct BlockSet {
  static constexpr size_t kMaxChunks = 65'536;  ///< a set that touches more has all blocks

  bool all = false;
  std::map<uint64_t, uint64_t> chunks = {};  ///< a bit for each block

  /// The blocks that those bytes touch.
  void add(uint64_t offset, uint64_t length);
  void add(const BlockSet& other);
  void remove(const BlockSet& other);
  [[nodiscard]] bool has(uint64_t offset) const;
  [[nodiscard]] bool empty() const { return !all && chunks.empty(); }
  /// Unless it has all.
  [[nodiscard]] int64_t bytes() const;
};

}  // namespace kith::copier
