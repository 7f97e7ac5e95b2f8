#include "copier/tree/event_history.h"

#include <algorithm>
#include <ctime>

#include "io/loop.h"

namespace kith::copier {
namespace {

/// A file with more names is read.
constexpr nlink_t kMostNames = 64;
constexpr Duration kListRetry = std::chrono::minutes(10);

}  // namespace

void EventHistory::add(const Notices& notices) {
  if (notices.lost || heard_.paths.size() > Notices::kMaxPaths) interrupt();
  if (!complete_) return;
  for (const auto& [path, flags] : notices.paths) heard_.paths[path] |= flags;
  for (const auto& [to, from] : notices.sources) heard_.sources[to] = from;
  heard_.more_touched = heard_.more_touched || notices.more_touched;
}

void EventHistory::restart() {
  heard_ = {};
  open_ = {}, listed_ = {};
  complete_ = true;
}

void EventHistory::interrupt() {
  heard_ = {};
  complete_ = false;
}

uint8_t EventHistory::flags_of(const std::string& path) const {
  const auto own = heard_.paths.find(path);
  if (heard_.is_in_new_folder(path)) return Notices::kBelow;
  return own == heard_.paths.end() ? 0 : own->second;
}

std::vector<std::string> EventHistory::names_of(const std::string& path,
                                                const struct stat& info) const {
  if (info.st_nlink == 1) return {path};
  std::vector<std::string> names;
  for (Manifest::Row& row : manifest_.with_inode(info.st_ino, kMostNames))
    names.push_back(std::move(row.path));
  if (names.size() != info.st_nlink || std::ranges::count(names, path) == 0) names.clear();
  return names;
}

bool EventHistory::explains(const std::string& path, const Manifest::Known& known,
                            const struct stat& info) const {
  // Every write moves the modification time. The rest rules out that it was set back.
  if (!complete_ || !known.is(Entry::Kind::kFile) || known.trust > Trust::kRecent ||
      known.stamp.inode != info.st_ino || known.stamp.size != info.st_size ||
      known.entry.mtime_s != info.st_mtim.tv_sec ||
      std::cmp_not_equal(known.entry.mtime_ns, info.st_mtim.tv_nsec) ||
      open_.writable.contains(info.st_ino) || read_now().mono < list_again_at_)
    return false;
  const std::vector<std::string> names = names_of(path, info);
  bool has_cause = heard_.more_touched && !names.empty();
  for (const std::string& name : names) {
    const uint8_t flags = flags_of(name);
    if ((flags & ~(Notices::kTouched | Notices::kArrived)) != 0) return false;
    if ((flags & Notices::kArrived) != 0 &&
        (flags_of(heard_.sources.at(name)) & ~Notices::kTouched) != Notices::kLeft)
      return false;
    has_cause = has_cause || flags != 0;
  }
  return has_cause;
}

bool EventHistory::proves_unwritten(const std::string& path, const Manifest::Known& known,
                                    const struct stat& info, Watch& watch) {
  if (!explains(path, known, info)) return false;
  // Stores and asynchronous writes cause no event, but their file is open or has been closed.
  if (const std::pair<int64_t, int64_t> changed(info.st_ctim.tv_sec, info.st_ctim.tv_nsec);
      changed >= listed_) {
    timespec now{};
    clock_gettime(CLOCK_REALTIME_COARSE, &now);
    if (changed >= std::pair<int64_t, int64_t>(now.tv_sec, now.tv_nsec)) return false;
    const Instant begun = read_now().mono;
    auto files = list_open_files();
    list_time_ = read_now().mono - begun;
    if (!files) return list_again_at_ = read_now().mono + kListRetry, false;
    open_ = std::move(*files);
    listed_ = {now.tv_sec, now.tv_nsec};
  }
  return !open_.writable.contains(info.st_ino) && watch.only_touched(names_of(path, info));
}

}  // namespace kith::copier
