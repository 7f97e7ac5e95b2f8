#include "copier/folder_probe.h"

#include <fcntl.h>
#include <sys/statvfs.h>

#include <map>
#include <mutex>

#include "copier/tree/root.h"
#include "io/disk_probe.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

Result<DiskRoom> probe_once(const std::string& path, ProbedMounts* passed) {
  struct statx info {};
  // Linux has mount IDs since 5.8.
  const bool known = passed != nullptr &&
                     statx(AT_FDCWD, path.c_str(), 0, STATX_MNT_ID, &info) == 0 &&
                     (info.stx_mask & STATX_MNT_ID) != 0;
  const ProbedMounts::key_type mount(info.stx_dev_major, info.stx_dev_minor, info.stx_mnt_id);
  if (struct statvfs disk{}; known && passed->contains(mount) && statvfs(path.c_str(), &disk) == 0)
    return DiskRoom{uint64_t{disk.f_bavail} * disk.f_frsize,
                    uint64_t{disk.f_bfree} * disk.f_frsize};
  const auto root = open_tree(path);
  auto room = root ? probe_disk(root->fd.get()) : fail("has failed: " + root.error().message);
  if (room && known && root->only.empty()) passed->insert(mount);
  return room;
}

}  // namespace

Status probe_folder(const std::string& path, const std::string& name, ProbedMounts* passed) {
  constexpr Duration kHangsAfter = std::chrono::seconds(10);
  static std::mutex mutex;
  static std::multimap<std::string, Instant> under_way;
  const auto disk = [&](const std::string& state) {
    return fail(ErrorCode::kInvalid, "the disk for " + name + " " + state);
  };
  std::unique_lock lock(mutex);
  const Instant now = read_now().mono;
  if (under_way.contains(path) && now - under_way.lower_bound(path)->second >= kHangsAfter)
    return disk("hangs");
  const auto own = under_way.emplace(path, now);
  lock.unlock();
  const auto room = probe_once(path, passed);
  lock.lock();
  under_way.erase(own);
  if (!room) return disk(room.error().message);
  return room->for_users < kLeastFreeBytes
             ? fail(ErrorCode::kTooLarge, "the disk for " + name + " is full")
             : Status{};
}

}  // namespace kith::copier
