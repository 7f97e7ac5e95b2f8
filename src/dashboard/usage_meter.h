#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "io/timer.h"

namespace kith {

/// A `total` of 0: it could not be read.
struct Share {
  uint64_t used = 0;
  uint64_t total = 0;
};

/// From /proc/stat, in ticks since the boot. Waiting for a disk counts as idle.
[[nodiscard]] Share parse_cpu_ticks(const std::string& stat);
/// From /proc/meminfo, in bytes. Cache that the kernel can reclaim counts as free.
[[nodiscard]] Share parse_memory(const std::string& meminfo);

struct HostLoad {
  Share cpu;  ///< ticks since the reading before
  Share memory;
};

/// Reads this host's load when asked.
class UsageMeter {
 public:
  explicit UsageMeter(Loop& loop) : second_reading_(loop, [this] { finish(); }) {}

  /// Do not call it again before `done` was called, which is never from within this call.
  void measure(std::function<void(const HostLoad&)> done);

 private:
  void finish();

  Share ticks_;
  Instant ticks_expire_ = Instant::min();
  std::function<void(const HostLoad&)> done_;
  Timer second_reading_;
};

}  // namespace kith
