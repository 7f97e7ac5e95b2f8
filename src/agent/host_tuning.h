#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace kith {

/// So that a swapping host is slow, not dead: what the agent has touched stays in memory.
/// Returns one line for each thing the host does not allow; none of them is a reason to stop.
[[nodiscard]] std::vector<std::string> tune_host();

/// Returns freed heap memory to the kernel. glibc does that by itself only at the top of the heap,
/// and cannot do it for pages that tune_host() has locked.
class HeapTrimmer {
 public:
  /// Call periodically. Does nothing unless 1 MiB more is wasted than after the last trim.
  void trim_if_wasteful();

 private:
  int64_t least_waste_ = 0;  ///< in bytes, since the last trim
};

}  // namespace kith
