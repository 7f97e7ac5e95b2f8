#include "api/health/disk_use.h"

#include <algorithm>

#include "base/size_text.h"

namespace kith {
namespace {

constexpr uint64_t kGigabyte = 1'000'000'000;

bool lacks_inodes(const DiskUse& disk) {
  return disk.available_inodes < std::min<uint64_t>(disk.inodes / 20, 10'000);
}

}  // namespace

bool DiskUse::full() const {
  return available_bytes < std::min(size_bytes / 20, kGigabyte) || lacks_inodes(*this);
}

bool DiskUse::nearly_full() const {
  return full() || available_bytes < std::min(size_bytes / 10, 10 * kGigabyte);
}

std::string DiskUse::text(const std::string& host) const {
  const bool docker = use == "docker";
  const std::string subject = (docker ? "Docker's disk on " : "the disk of data_dir on ") + host;
  const std::string free = lacks_inodes(*this)
                               ? std::to_string(available_inodes) + " inodes"
                               : size_text(static_cast<int64_t>(available_bytes)) + " of " +
                                     size_text(static_cast<int64_t>(size_bytes));
  if (!nearly_full()) return subject + " has " + free + " free";
  return subject + (full() ? " is full: " : " is nearly full: ") + path + " has " + free +
         " free. " +
         (docker
              ? "See `docker system df` there, and remove unused images with `docker image prune`"
              : "Free some space there: the agent refuses changes that it cannot store");
}

}  // namespace kith
