#include "copier/file_mounts.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include "base/escape.h"
#include "copier/sqlite_file.h"
#include "copier/tree/file_moves.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

/// No owner replaces a database's content this soon after a crash.
constexpr std::chrono::seconds kWitnessedWithin(10);

constexpr std::array<std::string_view, 3> kDockersFiles = {"etc/hostname", "etc/hosts",
                                                           "etc/resolv.conf"};

Fd reopened_for_writing(const Fd& file) {
  return Fd(open(("/proc/self/fd/" + std::to_string(file.get())).c_str(), O_RDWR | O_CLOEXEC));
}

/// Zero unless it is a regular file.
FileStamp regular_stamp(const Fd& file) {
  struct stat info {};
  return fstat(file.get(), &info) == 0 && S_ISREG(info.st_mode) ? stamp_of(info) : FileStamp{};
}

/// Whether a container has ended with a log in its layer that is newer than the database.
bool has_left_commits(const std::string& layer, const std::string& point, const Fd& database) {
  const auto root = open_root(layer);
  const FileStamp log =
      root ? regular_stamp(open_file_beneath(root->get(), point + "-wal")) : FileStamp{};
  return log.size > 0 && log.ctime_s >= regular_stamp(database).ctime_s;
}

}  // namespace

void FileMounts::note(const std::vector<std::string>& freezers) {
  for (const std::string& freezer : freezers) {
    std::unique_lock lock(mutex_);
    if (const auto known = containers_.find(freezer);
        known != containers_.end() &&
        access(("/proc/" + std::to_string(known->second.pid)).c_str(), F_OK) == 0)
      continue;
    lock.unlock();
    const std::vector<int> processes = processes_of({freezer});
    const auto mounted = processes.empty() ? std::nullopt : files_mounted_by(processes.front());
    if (!mounted) continue;
    Container fresh{processes.front(), mounted->layer};
    for (const MountedFile& mount : mounted->files)
      if (std::ranges::count(kDockersFiles, mount.point) == 0) fresh.files.push_back({mount});
    lock.lock();
    containers_[freezer] = std::move(fresh);
    // A journal lasts as long as its container's layer.
    std::erase_if(containers_, [&](const auto& one) {
      return access(one.first.c_str(), F_OK) != 0 &&
             (containers_.size() > kMaxContainers || identity_of(one.second.layer).empty());
    });
  }
}

std::vector<FileMounts::Found> FileMounts::find(const Source& source) {
  std::vector<Found> out;
  std::unique_lock lock(mutex_);
  for (const auto& [freezer, container] : containers_)
    for (const File& file : container.files)
      out.push_back({freezer, container.layer, file, {}, Fd()});
  lock.unlock();
  const Root& root = source.root;
  for (Found& one : out)
    if (const auto row = source.changes.manifest().file_with_inode(one.file.mount.inode)) {
      one.path = root.only.empty() ? row->path : root.only;
      one.fd = open_file_beneath(root.fd.get(), one.path);
      one.runs = !processes_of({one.freezer}).empty();
    }
  std::erase_if(out, [](const Found& one) {
    return !one.fd || inode_of(one.fd.get(), "") != one.file.mount.identity;
  });
  return out;
}

std::string FileMounts::examine(Found& found, bool stopped, bool in_use) {
  File& file = found.file;
  const std::string name = "the database " + escape_controls(found.path);
  const auto layer = open_root(found.layer);
  const Fd journal = layer ? open_file_beneath(layer->get(), file.mount.point + "-journal") : Fd();
  const Now now = read_now();
  if (has_exclusive_lock(found.fd.get())) {
    file.locked_at = now.mono;
    // A connection that never gives up its lock keeps an empty journal between commits.
    return journal && !is_live_journal(journal.get()) ? "" : stays_locked(name);
  }
  const Orphan seen{regular_stamp(found.fd), regular_stamp(journal)};
  if (!is_live_journal(journal.get()) || has_reserved_lock(found.fd.get())) return {};
  if (!file.orphan || file.orphan->journal != seen.journal) {
    file.orphan = seen;
    file.orphan->witnessed =
        now.mono < file.locked_at + kWitnessedWithin ||
        std::abs(now.wall.ms / 1000 - seen.journal.ctime_s) < kWitnessedWithin.count();
  }
  // Something uses the database without that journal, which can no longer mend it.
  if (!found.runs && (in_use || file.orphan->database != seen.database)) return {};
  std::string why;
  if (stopped && !found.runs && file.orphan->witnessed) {
    const Status undone =
        roll_back_sqlite(reopened_for_writing(found.fd).get(), reopened_for_writing(journal).get());
    if (undone) return {};
    file.orphan->database = regular_stamp(found.fd);
    why = ", and cannot be rolled back: " + undone.error().message;
  }
  return name + " has half a transaction" + why +
         ". Its journal is in the container that mounts it as a single file. Have that container "
         "open the database again, and then mount its folder instead";
}

std::string FileMounts::torn(const Source& source, bool stopped) {
  std::string why;
  std::vector<Found> all = find(source);
  for (Found& one : all) {
    const bool in_use = std::ranges::any_of(
        all, [&](const Found& other) { return other.runs && other.path == one.path; });
    if (std::string own = examine(one, stopped, in_use); why.empty()) why = std::move(own);
    const std::lock_guard lock(mutex_);
    if (const auto container = containers_.find(one.freezer); container != containers_.end())
      for (File& file : container->second.files)
        if (file.mount.point == one.file.mount.point &&
            file.mount.identity == one.file.mount.identity)
          file = one.file;
  }
  return why;
}

std::string FileMounts::without_log(const Source& source) {
  if (!source.root.only.empty()) return {};
  for (const Found& one : find(source))
    if (is_sqlite_with_wal(one.fd.get()) && !source.changes.manifest().find(one.path + "-wal") &&
        (one.runs || has_left_commits(one.layer, one.file.mount.point, one.fd)))
      return one.path;
  return {};
}

}  // namespace kith::copier
