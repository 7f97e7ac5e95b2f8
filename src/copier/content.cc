#include "copier/content.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <thread>

#include "base/size_text.h"
#include "copier/folder_probe.h"
#include "copier/mounts.h"
#include "copier/parents.h"
#include "io/loop.h"
#include "state/host_paths.h"
#include "state/in_place.h"

namespace kith::copier {
namespace {

std::string mount_point_of(const std::string& path) {
  const std::string point = mount_above(resolved(path).value_or(path) + "/");
  return point.empty() ? "/" : point;
}

std::string size_and_age(const TreeSize& size) {
  if (size.files == 0) return "no files";
  const std::chrono::milliseconds age(std::max<int64_t>(0, read_now().wall.ms - size.written.ms));
  return size_text(size.bytes) + ", last written " + span_text(age) + " ago";
}

/// Compares a primary copy's record with what is at the item's path now.
class PrimaryPlace {
 public:
  PrimaryPlace(CopyHost& host, const StorageItem& item, const Copy& copy)
      : host_(host), item_(item), copy_(copy), found_(host.places.locate(item, copy)) {}

  Result<Content> open(Occasion occasion) {
    const bool installs = !found_.empty() && found_ != copy_.path;
    // The names of a rest leave the standby copy one by one.
    if (is_rest(item_) && ((installs && occasion != Occasion::kStart) ||
                           host_.places.rest(item_, copy_.path).is_moving()))
      return fail(ErrorCode::kUnavailable, item_.text() + " is being moved there");
    if (installs) return open_at(found_);
    const auto real = host_.places.real_path(item_);
    if (!real) return fail(ErrorCode::kInvalid, real.error().message);
    look_at(*real);
    starts_ = occasion == Occasion::kStart;
    if (!same()) return follow();
    if (is_rest(item_)) host_.places.rest(item_, path_).forget_removed_names(path_);
    if (starts_ || copy_.mount.empty() || found_ != path_) return record(false);
    return open_at(path_);
  }

  Result<std::string> disk() {
    if (!found_.empty()) return found_;
    look_at(volume() ? "" : resolved(on_disk(item_.name)).value_or(copy_.path));
    if (struct stat info{}; stat(path_.c_str(), &info) != 0 && disk_failed())
      return fail(ErrorCode::kInvalid, "the disk for " + item_.text() + " has failed");
    if (!same() && judge_disk() == Disk::kMissing) return unmounted();
    return inode_.empty() ? copy_.mount : path_;
  }

 private:
  enum class Disk : uint8_t { kThere, kMissing, kUnsure };

  /// What the running tasks that name the item have mounted.
  struct Users {
    bool any = false;
    MountedTree old = {};
    std::string old_user = {};
    bool writes_new = false;
    bool has_new = false;
  };

  [[nodiscard]] bool volume() const { return item_.kind == StorageItem::Kind::kVolume; }
  [[nodiscard]] const std::string& known() const { return copy_.file ? copy_.inode : copy_.root; }
  [[nodiscard]] bool filled() const { return !inode_.empty() && has_entries(path_); }
  [[nodiscard]] bool same() const { return known().empty() ? found_ == path_ : inode_ == known(); }

  void look_at(const std::string& real) {
    path_ = volume() ? copy_.path : real;
    inode_ = !copy_.file && found_ == path_ ? copy_.root : inode_there();
  }

  [[nodiscard]] std::string inode_there() const {
    return volume() ? identity_of(path_) : inode_of(AT_FDCWD, path_);
  }

  [[nodiscard]] Result<Content> open_at(const std::string& path, bool displaced = false) const {
    auto root = host_.places.open(item_, path, copy_);
    if (!root) return fail(root.error().message);
    return Content{std::move(*root), path, displaced};
  }

  [[nodiscard]] Disk judge_disk() const {
    const std::string real = resolved(path_).value_or(path_);
    const Disk other = filled() ? Disk::kUnsure : Disk::kMissing;
    const std::string& folder = host_.places.folder();
    if (!check_fstab(real)) return Disk::kMissing;
    if (volume() && host_.ledger.state().home != identity_of(folder) + " " + folder) return other;
    // 0.3.0 recorded no mount. An empty folder may be a mount point.
    if (copy_.mount.empty()) {
      if (!volume() && identity_of(parent_of(copy_.path)) != copy_.above) return other;
      return filled() ? Disk::kThere : Disk::kUnsure;
    }
    if (identity_of(copy_.mount) == copy_.disk)
      return real != copy_.path || mount_point_of(real) == copy_.mount ? Disk::kThere
                                                                       : Disk::kUnsure;
    if (copy_.mount == "/" || is_mounted(copy_.mount)) return other;
    // Files below a bare mount point are from before that disk, or from a start without it.
    const auto below = [&](const std::string& path) { return path_within(path, copy_.mount); };
    return filled() && !below(real) && !below(item_.name) ? Disk::kThere : Disk::kMissing;
  }

  [[nodiscard]] bool writes_only_inside(const Engine::Container& container) const {
    return !volume() && host_.places.is_used_by(container, item_, copy_.path, true) &&
           std::ranges::all_of(container.writes, [&](const StorageItem& mount) {
             return mount != item_ && mount.name != copy_.path;
           });
  }

  /// Through a mount of the folder above, it sees at once what is put in the item's place.
  [[nodiscard]] bool reads_entry(const Engine::Container& container, const Items& part) const {
    const std::vector<std::string> writers = projects_defined_in(part);
    const auto holds = [&](const StorageItem& mount) {
      return mount != item_ && lies_in(item_, mount);
    };
    return !part.empty() && std::ranges::any_of(container.reads, holds) &&
           (writers.empty() || std::ranges::count(writers, container.project) != 0);
  }

  [[nodiscard]] Result<Users> find_users() const {
    const Engine engine = host_.engine.with_timeout(std::chrono::seconds(starts_ ? 30 : 5));
    const auto running = engine.running();
    if (!running) return fail(running.error().message);
    const std::string disk = mount_point_of(path_);
    Users users;
    const Items part = host_.links.part_of(item_);
    for (const Engine::Container& container : *running) {
      users.any = users.any || container.writes_entry(item_, part) || reads_entry(container, part);
      if (!host_.links.is_user(item_, container.service) ||
          !(host_.places.is_used_by(container, item_, copy_.path, false) ||
            (is_rest(item_) && container.writes_entry(item_, part))))
        continue;
      const auto group = engine.freezer(container);
      if (!group && group.error().code != ErrorCode::kUnavailable)
        return fail(group.error().message);
      const std::vector<int> processes = group ? processes_of({*group}) : std::vector<int>{};
      users.any = users.any || !processes.empty();
      bool found = false;
      // A process may just have ended, or have a sandbox with other mounts.
      for (const int pid : processes) {
        MountedTree old = find_mounted(pid, copy_.mount.empty() ? disk : copy_.mount, known());
        const MountedTree fresh = old.found ? MountedTree{} : find_mounted(pid, disk, inode_);
        if (!old.found && !fresh.found) continue;
        found = true;
        users.has_new = users.has_new || fresh.found;
        users.writes_new = users.writes_new || fresh.writable;
        if (old.found && !users.old.writable)
          users.old = std::move(old), users.old_user = container.shown();
        break;
      }
      // What it writes to has left the folder.
      if (!found && !processes.empty() && !starts_ && writes_only_inside(container))
        return fail(item_.text() + " was replaced or removed while " + container.shown() +
                    " writes to a folder in it. " +
                    (container.service.empty()
                         ? "Put the folder back, or run `docker compose up -d --force-recreate`"
                         : "Restart that service"));
    }
    return users;
  }

  Result<Content> follow() {
    if (Status settled = host_.ledger.check_settled(item_); !settled) return fail(settled.error());
    const Disk disk = judge_disk();
    if (disk == Disk::kMissing) return unmounted();
    auto users = find_users();
    // A mere reader of the old folder must not let a writer start on a missing one.
    const bool startable = !starts_ || (!inode_.empty() && disk == Disk::kThere);
    const bool same_kind = !inode_.empty() && identity_of(path_).empty() == copy_.file;
    // A protected host's owner starts containers without asking, and what they write must be
    // copied.
    const bool chosen = disk == Disk::kUnsure && !starts_ && users && users->writes_new &&
                        host_.links.is_user(item_, {});
    const bool successor = (disk == Disk::kThere || chosen) && same_kind;
    // Only a writer can have something in the old one that the next start must get.
    if (users && users->old.found &&
        (users->old.writable || (!users->has_new && startable && !(successor && filled()))))
      return open_mounted(*users);
    if (users && successor && (filled() || starts_ || users->any)) return record(true);
    // The last writes of a task that has stopped are where its folder was renamed to.
    if (const std::string moved = starts_ || (users && users->has_new) ? "" : renamed(disk);
        !moved.empty())
      return open_at(moved, true);
    if (!users) return fail(users.error());
    const ErrorCode code =
        users->has_new || disk != Disk::kThere ? ErrorCode::kInvalid : ErrorCode::kNotFound;
    if (inode_.empty())
      return refuse(code, " was removed or renamed there. Put it back, or create a new one");
    if (!same_kind)
      return refuse(code, copy_.file ? " was a file, and is a folder now"
                                     : " was a folder, and is a file now");
    if (disk == Disk::kThere)
      return refuse(code,
                    " was replaced by an empty folder, which counts from its service's next start");
    return refuse(code, " is another folder than before, and may be on the wrong disk");
  }

  /// Empty if that is not known.
  [[nodiscard]] std::string renamed(Disk disk) const {
    if (std::string last = host_.displaced.of(item_).path;
        !last.empty() && inode_of(AT_FDCWD, last) == known())
      return last;
    // A project that is protected in place also needs folders that no container mounts. A single
    // file that has another name is an editor's backup.
    const bool in_place = host_.links.is_user(item_, {});
    if (!in_place || volume() || disk != Disk::kThere || !inode_.empty() ||
        (copy_.file && !identity_of(parent_of(copy_.path)).empty()))
      return {};
    std::string path = find_renamed(copy_.path, known());
    host_.displaced.change(item_, [&](Displaced::Item& one) { one.path = path; });
    return path;
  }

  Result<Content> open_mounted(Users& users) const {
    MountedTree& old = users.old;
    if (!copy_.file && old.path.empty())
      return refuse(ErrorCode::kInvalid, " is hidden by another mount while " + users.old_user +
                                             " uses it. Unmount that");
    host_.displaced.change(item_, [&](Displaced::Item& one) { one.path = old.path; });
    Result<Content> content =
        copy_.file ? Content{std::move(old.file), copy_.path, true} : open_at(old.path, true);
    if (content && users.writes_new)
      content->flaw = item_.text() + " was replaced, and the new one is not copied while " +
                      users.old_user + " still writes to the old one. Restart that service";
    return content;
  }

  Result<Content> record(bool replaced) const {
    const std::string mount = mount_point_of(path_);
    const std::string disk = identity_of(mount);
    const std::string above = identity_of(parent_of(path_));
    const auto changed = [&] {
      return fail(ErrorCode::kUnavailable, item_.text() + " is being replaced");
    };
    if (inode_there() != inode_) return changed();
    const auto note = [&](LedgerState& state) -> Status {
      if (Status settled = state.check_settled(item_); !settled) return settled;
      const auto at = state.copies.find(item_);
      if (at == state.copies.end() || at->second.role != CopyRole::kPrimary ||
          at->second.lineage.branch() != copy_.lineage.branch())
        return changed();
      Copy& copy = at->second;
      // Another thread may have seen it first.
      if (std::exchange(copy.file ? copy.inode : copy.root, inode_) != inode_ && replaced)
        copy.content = random_number();
      copy.path = path_;
      copy.above = above;
      copy.mount = mount;
      copy.disk = disk;
      return {};
    };
    if (Status noted = host_.ledger.change(note, Ledger::Write::kIfPossible); !noted)
      return fail(noted.error());
    host_.displaced.forget(item_);
    return open_at(path_);
  }

  [[nodiscard]] tl::unexpected<Error> unmounted() const {
    return refuse(ErrorCode::kInvalid, " is not there, because its disk is not mounted" +
                                           (copy_.mount.size() > 1 ? " at " + copy_.mount : ""));
  }

  [[nodiscard]] tl::unexpected<Error> refuse(ErrorCode code, const std::string& why) const {
    std::string text = item_.text() + why;
    if (!starts_) return fail(code, text);
    text += ". That path has " + size_and_age(measure(path_).value_or(TreeSize{}));
    if (const auto copied = copied_size()) text += "; the last copy has " + size_and_age(*copied);
    return fail(code, text);
  }

  /// A sender holds the manifest. At its next round it notes the size, or lets go.
  [[nodiscard]] std::optional<TreeSize> copied_size() const {
    constexpr int kTries = 15;
    for (int i = 0; i < kTries; ++i, std::this_thread::sleep_for(std::chrono::milliseconds(200))) {
      if (const TrackerHold tracker = host_.trackers.borrow(item_, copy_);
          !tracker->manifest.empty())
        return size_of(tracker->manifest);
      if (const auto size = host_.displaced.of(item_).copied;
          size || host_.links.targets(item_).empty())
        return size;
    }
    return std::nullopt;
  }

  CopyHost& host_;
  const StorageItem& item_;
  const Copy& copy_;
  const std::string found_;  ///< where the recorded copy is, if it is in one of its places
  std::string path_;         ///< what a new container would mount
  std::string inode_;        ///< of `path_`; empty if no file or folder is there
  bool starts_ = false;
};

}  // namespace

Result<Content> open_content(CopyHost& host, const StorageItem& item, Occasion occasion) {
  const auto copy = host.ledger.find(item);
  if (copy && copy->role == CopyRole::kPrimary)
    return PrimaryPlace(host, item, *copy).open(occasion);
  auto roots = copy ? open_copies(host, {item}) : gone(item);
  if (!roots) return fail(roots.error());
  return Content{std::move(roots->front()), host.places.locate(item, *copy)};
}

Result<std::string> find_disk(CopyHost& host, const StorageItem& item, const Copy& copy) {
  if (copy.mount.empty() && !host.places.locate(item, copy).empty())
    (void)open_content(host, item);  // records the mount
  return PrimaryPlace(host, item, copy).disk();
}

bool disk_is_lost(CopyHost& host, const StorageItem& item, const Copy& copy) {
  const auto path = find_disk(host, item, copy);
  if (!path || path->empty()) return !path;
  const Status usable = probe_folder(*path, item.text());
  // The owner may have removed the folder just now.
  return !usable && usable.error().code == ErrorCode::kInvalid &&
         (access(path->c_str(), F_OK) == 0 || !vanished());
}

TreeSize size_of(Manifest& manifest) {
  TreeSize size;
  for (auto row = manifest.next({}); row; row = manifest.next(row->path)) {
    if (!row->known.is(Entry::Kind::kFile)) continue;
    ++size.files;
    size.bytes += static_cast<int64_t>(row->known.entry.size);
    size.written = std::max(
        size.written,
        WallTime{std::clamp<int64_t>(row->known.entry.mtime_s, 0, int64_t{1} << 40) * 1000});
  }
  return size;
}

}  // namespace kith::copier
