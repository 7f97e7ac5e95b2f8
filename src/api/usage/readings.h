#pragma once

// What the kernel has counted for this host and its containers.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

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

/// A number is absent if the kernel does not count it, as Raspberry Pi OS does not count memory.
struct ContainerCounters {
  std::optional<uint64_t> cpu_ns;        ///< since its start
  std::optional<uint64_t> memory_bytes;  ///< without inactive cache, as in `docker stats`
};

struct Readings {
  Share cpu_ticks;
  Share memory;
  std::map<std::string, ContainerCounters> containers;  ///< by ID; none that has no control group
};

/// Blocks. It finds the containers under any parent group, with cgroup v1 or v2.
[[nodiscard]] Readings read_counters(const std::set<std::string>& containers,
                                     const std::string& cgroups = "/sys/fs/cgroup");

}  // namespace kith
