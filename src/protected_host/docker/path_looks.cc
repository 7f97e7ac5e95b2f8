#include "protected_host/docker/path_looks.h"

#include <linux/magic.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <sys/statfs.h>

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <filesystem>
#include <mutex>
#include <thread>

#include "copier/mounts.h"
#include "copier/parents.h"
#include "copier/sqlite_file.h"
#include "copier/tree/files.h"
#include "copier/tree/root.h"
#include "io/standby_marker.h"
#include "state/host_paths.h"

namespace kith::protected_host {
namespace {

/// By /etc/fstab, or by an empty folder where disks are usually mounted.
bool lacks_disk(const std::string& path) {
  std::string above = copier::parent_of(path);
  for (std::error_code gone; above.size() > 1 && !std::filesystem::exists(above, gone);)
    above = copier::parent_of(above);
  return !copier::check_fstab(path) ||
         ((path_within(above, "/mnt") || path_within(above, "/media")) &&
          copier::mount_above(above + "/").empty() && copier::is_bare(above));
}

/// Standby copies, kept copies and work folders lie beside the data.
bool is_owners(const std::filesystem::path& path) {
  const std::string name = path.filename();
  return name.find(".kith-") == std::string::npos && name != "lost+found";
}

/// By the numbers of the devices, since a sandbox has more mounts than its host. A subvolume of
/// Btrfs has a number too, but unless it is a mount point, it goes missing only by a deletion.
std::string file_system_top(std::string path) {
  struct stat own {};
  while (stat(path.c_str(), &own) != 0 && path != "/") path = copier::parent_of(path);
  std::error_code gone;
  if (std::string real = std::filesystem::canonical(path, gone); !gone) path = std::move(real);
  constexpr ino_t kSubvolumeTop = 256;
  for (struct stat above{}; path != "/" && stat(copier::parent_of(path).c_str(), &above) == 0;
       own = above, path = copier::parent_of(path))
    if (above.st_dev != own.st_dev && (own.st_ino != kSubvolumeTop || copier::is_mounted(path)))
      break;
  return path;
}

/// What cannot be measured counts as large.
bool is_large(const std::string& path) {
  const auto root = copier::open_tree(path);
  copier::TreeSize size;
  return !root || !copier::Finder(*root).walk([&](const std::string& inner,
                                                  const copier::Name& name) {
    size.add(inner, name.info);
    return size.bytes > kSmallBytes || size.names > kSmallNames ? fail("it is large") : Status{};
  });
}

/// It looks at no mount, since that may hang.
std::vector<std::string> disks_in(const std::string& folder, dev_t device) {
  std::set<std::string> out;
  for (const std::string& point : copier::mounts_inside(folder))
    if (is_owners(point.substr(0, point.find('/')))) out.insert(folder + "/" + point);
  struct statfs kind {};
  if (statfs(folder.c_str(), &kind) != 0 || static_cast<uint32_t>(kind.f_type) != BTRFS_SUPER_MAGIC)
    return {out.begin(), out.end()};
  std::error_code ended;
  for (std::filesystem::directory_iterator at(folder, ended), end; at != end; at.increment(ended))
    if (struct stat info{}; !out.contains(at->path()) && lstat(at->path().c_str(), &info) == 0 &&
                            S_ISDIR(info.st_mode) && info.st_dev != device)
      out.insert(at->path());
  return {out.begin(), out.end()};
}

PathFacts look_at(const PathQuestion& question, int entry_events) {
  using enum PathFacts::Kind;
  const std::string& path = question.path;
  struct stat info {};
  std::error_code ended;
  PathFacts out;
  if (stat(path.c_str(), &info) != 0)
    return {.unmounted = lacks_disk(path), .mount = file_system_top(path)};
  out.real = std::filesystem::canonical(path, ended).string();
  if (ended) return out;
  out.kind = S_ISDIR(info.st_mode) ? kFolder : S_ISREG(info.st_mode) ? kFile : kOther;
  out.identity = std::to_string(info.st_dev) + ":" + std::to_string(info.st_ino);
  out.mount = file_system_top(path);
  out.large = question.detail == PathQuestion::Detail::kSize && is_large(path);
  if (out.kind == kFolder && question.detail == PathQuestion::Detail::kDisks)
    out.disks = disks_in(path, info.st_dev);
  const bool watches = question.detail == PathQuestion::Detail::kEntries;
  // Before the listing, so that no name is missed. If it fails, the regular passes find them.
  if (out.kind == kFolder && watches)
    (void)inotify_add_watch(entry_events, path.c_str(),
                            IN_CREATE | IN_DELETE | IN_MOVE | IN_ONESHOT);
  if (out.kind == kFolder && (watches || question.detail == PathQuestion::Detail::kLinks))
    for (std::filesystem::directory_iterator at(path, ended), end; at != end; at.increment(ended)) {
      std::error_code gone;
      if (at->is_symlink(gone)) {
        out.links.push_back(at->path());
        if (const std::string text = std::filesystem::read_symlink(at->path(), gone);
            !text.empty() && !text.starts_with(kStandbyMarker))
          out.link_texts[at->path()] = text;
      } else if ((at->is_directory(gone) || at->is_regular_file(gone)) && is_owners(at->path())) {
        out.entries.push_back(at->path());
      }
    }
  if (out.kind == kFile && question.detail == PathQuestion::Detail::kText)
    out.text = copier::read_file(path).value_or("");
  out.sqlite = out.kind == kFile && question.detail == PathQuestion::Detail::kDatabase &&
               copier::is_sqlite(path);
  out.sqlite_with_wal = out.sqlite && copier::is_sqlite_with_wal(path);
  return out;
}

/// The work of one thread.
struct LookBatch {
  std::deque<PathQuestion> open;  ///< it is at the first
  std::map<PathQuestion, PathFacts> answers = {};
  bool abandoned = false;
};

}  // namespace

struct PathLooks::Shared {
  std::mutex mutex;
  std::condition_variable progressed;
  std::multiset<std::string> hung;
  copier::Fd entry_events;

  void work(LookBatch& batch) {
    for (std::unique_lock lock(mutex); !batch.open.empty(); progressed.notify_all()) {
      const PathQuestion question = batch.open.front();
      PathFacts facts{PathFacts::Kind::kSilent};
      if (std::ranges::none_of(hung, [&](auto& one) { return path_within(question.path, one); })) {
        if (question.detail == PathQuestion::Detail::kEntries && !entry_events)
          entry_events = copier::Fd(inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
        const int events = entry_events.get();
        lock.unlock();
        facts = look_at(question, events);
        lock.lock();
      }
      if (batch.abandoned) return void(hung.erase(hung.find(question.path)));
      batch.answers[question] = std::move(facts);
      batch.open.pop_front();
    }
  }
};

PathLooks::PathLooks() : shared_(std::make_shared<Shared>()) {}

int PathLooks::entry_events() const {
  const std::scoped_lock lock(shared_->mutex);
  return shared_->entry_events.get();
}

void PathLooks::answer(const std::set<PathQuestion>& questions,
                       std::map<PathQuestion, PathFacts>& out) {
  std::unique_lock lock(shared_->mutex);
  for (std::deque<PathQuestion> open(questions.begin(), questions.end()); !open.empty();) {
    const auto batch = std::make_shared<LookBatch>(LookBatch{std::move(open)});
    std::thread([shared = shared_, batch] { shared->work(*batch); }).detach();
    for (size_t left = batch->open.size(); left != 0; left = batch->open.size())
      if (!shared_->progressed.wait_for(lock, kPatience,
                                        [&] { return batch->open.size() != left; }))
        break;
    out.merge(batch->answers);
    open = batch->open;
    batch->abandoned = !open.empty();
    if (batch->abandoned) shared_->hung.insert(open.front().path);
  }
}

}  // namespace kith::protected_host
