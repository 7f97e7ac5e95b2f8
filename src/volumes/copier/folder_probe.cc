#include "volumes/copier/folder_probe.h"

#include <map>
#include <mutex>

#include "io/disk_probe.h"
#include "io/loop.h"
#include "volumes/tree/root.h"

namespace kith::volumes {

Status probe_folder(const std::string& path, const std::string& name) {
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
  const auto root = open_tree(path);
  const auto room = root ? probe_disk(root->fd.get()) : fail("has failed: " + root.error().message);
  lock.lock();
  under_way.erase(own);
  if (!room) return disk(room.error().message);
  return room->for_users < kLeastFreeBytes
             ? fail(ErrorCode::kTooLarge, "the disk for " + name + " is full")
             : Status{};
}

}  // namespace kith::volumes
