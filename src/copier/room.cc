#include "copier/room.h"

#include <sys/statvfs.h>

#include <algorithm>

#include "base/size_text.h"
#include "copier/tree/files.h"

namespace kith::copier {
namespace {

int64_t bytes_in(const struct statvfs& disk, uint64_t blocks) {
  return static_cast<int64_t>(blocks * disk.f_frsize);
}

int64_t left_to_services(const struct statvfs& disk) {
  constexpr int64_t kMostLeft = int64_t{2} << 30;
  return std::min(kMostLeft, bytes_in(disk, disk.f_blocks) / 10);
}

}  // namespace

Status Room::add(const std::string& folder, int64_t bytes, int64_t names) {
  constexpr int64_t kLastBlock = 4096;
  struct stat info {};
  if (stat(folder.c_str(), &info) != 0) return errno_fault("examine", folder);
  Need& need = needs_.try_emplace(info.st_dev, Need{folder}).first->second;
  need.bytes += bytes + names * kLastBlock;
  need.names += names;
  return {};
}

Status Room::check(const std::string& subject) const {
  for (const auto& [device, need] : needs_) {
    struct statvfs disk {};
    if (statvfs(need.folder.c_str(), &disk) != 0) return errno_fault("examine", need.folder);
    const int64_t free = bytes_in(disk, disk.f_bavail);
    const int64_t left = left_to_services(disk);
    const std::string lacks = "there is no room for " + subject + ": it needs ";
    if (need.bytes > std::max<int64_t>(0, free - left))
      return fail(ErrorCode::kTooLarge, lacks + size_text(need.bytes) + ", and the disk of " +
                                            need.folder + " has " + size_text(free) +
                                            " free, of which " + size_text(left) +
                                            " must stay free. Free some space");
    // Btrfs has no fixed number of inodes, and reports none.
    if (disk.f_files != 0 && std::cmp_greater(need.names, disk.f_favail - disk.f_favail / 10))
      return fail(ErrorCode::kTooLarge,
                  lacks + std::to_string(need.names) + " inodes, and the disk of " + need.folder +
                      " has " + std::to_string(disk.f_favail) + " free. Remove some files");
  }
  return {};
}

Result<int64_t*> Room::spare(const std::string& folder) {
  struct stat info {};
  struct statvfs disk {};
  if (stat(folder.c_str(), &info) != 0 || statvfs(folder.c_str(), &disk) != 0)
    return errno_fault("examine", folder);
  Need& need = needs_.try_emplace(info.st_dev, Need{folder}).first->second;
  // A tenth of a large disk stays free, or on a fuller one half of the room.
  const int64_t free = bytes_in(disk, disk.f_bavail) - need.bytes;
  if (!need.spare)
    need.spare =
        std::max(free - bytes_in(disk, disk.f_blocks) / 10, (free - left_to_services(disk)) / 2);
  return &*need.spare;
}

}  // namespace kith::copier
