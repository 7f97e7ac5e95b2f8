#pragma once

#include <cstdint>

#include "base/result.h"

namespace kith {

/// A disk with less room than this counts as full.
constexpr uint64_t kLeastFreeBytes = 1 << 20;

struct DiskRoom {
  uint64_t for_users = 0;  ///< bytes
  uint64_t for_root = 0;
};

/// Checks that the open folder's file system takes writes, and blocks if they would. It writes
/// nothing, so an idle disk can sleep and an SD card does not wear. An error completes "The disk".
[[nodiscard]] Result<DiskRoom> probe_disk(int folder);

}  // namespace kith
