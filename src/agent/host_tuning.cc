#include "agent/host_tuning.h"

#include <malloc.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>

namespace kith {
namespace {

/// Resident anonymous memory that no allocation uses. Includes a constant part, such as stacks.
int64_t wasted_bytes() {
  int64_t mapped = 0;
  int64_t resident = 0;
  int64_t file_backed = 0;
  std::ifstream("/proc/self/statm") >> mapped >> resident >> file_backed;
  const struct mallinfo2 heap = mallinfo2();
  return (resident - file_backed) * sysconf(_SC_PAGESIZE) -
         static_cast<int64_t>(heap.uordblks + heap.hblkhd);
}

/// What was never touched needs no memory; what was, is not swapped out.
bool lock_memory() {
  return mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT) == 0;
}

}  // namespace

std::vector<std::string> tune_host() {
  std::vector<std::string> refused;
  // A fixed threshold: glibc would raise it after the first large free, and then keep large blocks
  // in the arenas of worker threads, which malloc_trim() cannot shrink.
  constexpr int kOwnMapping = 256 * 1024;
  mallopt(M_MMAP_THRESHOLD, kOwnMapping);
  mallopt(M_TRIM_THRESHOLD, 2 * kOwnMapping);
  if (!lock_memory())
    refused.push_back(std::string("memory not locked (") + std::strerror(errno) +
                      "): a swapping host may stall this node");
  return refused;
}

void HeapTrimmer::trim_if_wasteful() {
  constexpr int64_t kWorthTrimming = 1 << 20;
  const int64_t waste = wasted_bytes();
  least_waste_ = std::min(least_waste_, waste);
  if (waste - least_waste_ < kWorthTrimming) return;
  (void)munlockall();  // MADV_DONTNEED fails on locked pages
  malloc_trim(0);
  least_waste_ = wasted_bytes();
  (void)lock_memory();  // tune_host() said it if not
}

}  // namespace kith
