#include "volumes/tree/imager.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <ctime>

#include "base/escape.h"
#include "volumes/tree/file_reader.h"
#include "volumes/tree/files.h"
#include "volumes/tree/metadata.h"

namespace kith::volumes {
namespace {

using Known = Manifest::Known;

WallTime changed_at(const struct stat& info) {
  return {int64_t{info.st_ctim.tv_sec} * 1000 + info.st_ctim.tv_nsec / 1'000'000};
}

std::pair<int64_t, int64_t> time_of_day() {
  timespec now{};
  clock_gettime(CLOCK_REALTIME, &now);
  return {now.tv_sec, now.tv_nsec};
}

/// Sockets and devices are not.
bool copied(const struct stat& info) {
  return S_ISDIR(info.st_mode) || S_ISREG(info.st_mode) || S_ISLNK(info.st_mode) ||
         S_ISFIFO(info.st_mode);
}

/// It was removed or replaced while the walk went on, which has moved its folder's stamp.
bool vanished() {
  return errno == ENOENT || errno == ENOTDIR || errno == ELOOP || errno == ENXIO;
}

/// Timestamps come from the coarse clock, so a write within the same tick would leave the stamp as
/// it is.
void wait_for_next_tick(const struct stat& info) {
  constexpr int64_t kNs = 1'000'000'000;
  constexpr int64_t kLongestTick = kNs / 20;
  while (true) {
    timespec now{};
    clock_gettime(CLOCK_REALTIME_COARSE, &now);
    const int64_t seconds = std::clamp<int64_t>(info.st_ctim.tv_sec - now.tv_sec, -2, 2);
    const int64_t ahead = seconds * kNs + info.st_ctim.tv_nsec - now.tv_nsec;
    // A file system with whole seconds, such as ext4 with small inodes, has ticks of that length.
    const int64_t tick_ends = info.st_ctim.tv_nsec == 0 ? ahead + kNs - 1 : ahead;
    // A stamp far in the future stems from before a step of the clock, and any write changes it.
    if (tick_ends < 0 || ahead > kLongestTick) return;
    const timespec pause{0, 500'000};
    nanosleep(&pause, nullptr);
  }
}

/// From here on, the content is that of the stamp until the stamp moves.
Status settle(int fd, const struct stat& info) {
  wait_for_next_tick(info);
  // This waits for a write that has moved the stamp and is still copying its data.
  (void)lseek(fd, 0, SEEK_DATA);
  // A store to a mapped page that is dirty already moves no stamp. A disk that has turned read-only
  // flushes nothing, and its last writes must still be read.
  if (sync_file_range(
          fd, 0, 0,
          SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER) != 0 &&
      errno != EROFS)
    return errno_fault("flush", "it");
  return {};
}

}  // namespace

/// One walk over one tree. Without a sink it only looks.
class Imager::Walk {
 public:
  Walk(Imager& owner, uint8_t item, OpSink* sink, const Pass& how, Moved& moved)
      : owner_(owner),
        manifest_(owner.manifest_),
        item_(item),
        sink_(sink),
        how_(how),
        moved_(moved) {}

  Status run() {
    struct stat info {};
    if (fstat(root(), &info) != 0) return errno_fault("examine", "the top folder");
    device_ = info.st_dev;
    const Status walked = folder(root(), "", 0);
    if (sink_ == nullptr) return walked ? manifest_.health() : walked;
    const Status linked = manifest_.take_names([&](uint64_t inode, const std::string& path) {
      return walked ? one_of_several(inode, path) : walked;
    });
    return !walked ? walked : !linked ? linked : manifest_.health();
  }

 private:
  [[nodiscard]] int root() const { return owner_.roots_[item_]; }
  [[nodiscard]] Stamp recorded(const struct stat& info) const {
    return how_.frozen ? Stamp{} : stamp_of(info);
  }

  [[nodiscard]] bool to_confirm(const struct stat& info) const {
    const WallTime changed = changed_at(info);
    return S_ISREG(info.st_mode) && how_.unconfirmed_from <= changed &&
           changed < how_.confirm_before;
  }

  /// After the file or folder was read.
  void look_for_race(int fd) {
    struct stat info {};
    if (!how_.frozen || fstat(fd, &info) != 0) return;
    const std::pair<int64_t, int64_t> changed(info.st_ctim.tv_sec, info.st_ctim.tv_nsec);
    owner_.raced_ = owner_.raced_ || (changed > owner_.begun_ && changed <= time_of_day());
  }

  static Status at_path(const std::string& path, const Error& error) {
    if (error.code == ErrorCode::kNotFound) return {};  // as `vanished`
    return fail(error.code, escape_controls("/" + path) + ": " + error.message);
  }

  Status remove(const std::string& path) {
    manifest_.erase(item_, path);
    manifest_.set_pending(item_, split_path(path).first);
    return sink_->put({Op::Kind::kRemove, item_, path});
  }

  /// An entry of another kind goes first, with all below it.
  Status make_way(const std::string& path, Entry::Kind kind, std::optional<Known>& known) {
    if (!known || known->entry.kind == kind) return {};
    known.reset();
    return remove(path);
  }

  Status folder(int fd, const std::string& path, size_t depth) {
    struct stat info {};
    if (fstat(fd, &info) != 0) return errno_fault("examine", path);
    if (info.st_dev != device_)
      return fail(ErrorCode::kInvalid,
                  escape_controls("/" + path) +
                      " is another file system, mounted inside it; kith copies only one");
    std::optional<Known> known = manifest_.find(item_, path);
    if (!known || known->stamp != stamp_of(info)) {
      moved_.any = true;
      if (sink_ != nullptr)
        if (Status done = changed_folder(fd, path, info, known); !done) return done;
    }
    Status walked = each_name(
        fd, [&](const char* name) { return child(fd, name, join_path(path, name), depth + 1); });
    look_for_race(fd);
    return walked;
  }

  Status changed_folder(int fd, const std::string& path, const struct stat& info,
                        std::optional<Known>& known) {
    if (!how_.frozen) wait_for_next_tick(info);
    const auto entry = read_entry({fd}, info);
    if (!entry) return at_path(path, entry.error());
    if (Status made = make_way(path, entry->kind, known); !made) return made;
    manifest_.put(item_, path,
                  {*entry, recorded(info), !known || known->pending || known->entry != *entry},
                  known);
    if (!known) manifest_.set_pending(item_, split_path(path).first);
    for (std::string name; known && !(name = manifest_.next_name(item_, path, name)).empty();) {
      struct stat inner {};
      const bool there = fstatat(fd, name.c_str(), &inner, AT_SYMLINK_NOFOLLOW) == 0;
      if (!there && !vanished()) return errno_fault("examine", join_path(path, name));
      if (there && copied(inner)) continue;
      if (Status removed = remove(join_path(path, name)); !removed) return removed;
    }
    return {};
  }

  Status child(int parent, const char* name, const std::string& path, size_t depth) {
    if (depth > kMaxDepth || path.size() > kMaxPath)
      return fail(ErrorCode::kInvalid,
                  escape_controls("/" + path.substr(0, 200)) +
                      "... is more than 256 folders deep, or longer than 16 KiB");
    struct stat info {};
    const bool there = fstatat(parent, name, &info, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT) == 0;
    const Fd inner = there && S_ISDIR(info.st_mode) ? open_folder(parent, name) : Fd();
    if (!there || (S_ISDIR(info.st_mode) && !inner)) {
      moved_.any = true;
      return vanished() ? Status{} : errno_fault("open", path);
    }
    if (inner) return folder(inner.get(), path, depth);
    if (!copied(info)) return {};
    if (sink_ == nullptr) {
      if (const auto known = manifest_.find(item_, path);
          known && known->stamp == stamp_of(info) && !to_confirm(info))
        return {};
      moved_.any = true;
      moved_.bytes += info.st_size;
      moved_.allocated += std::min<int64_t>(info.st_size, int64_t{info.st_blocks} * 512) /
                          static_cast<int64_t>(std::max<nlink_t>(info.st_nlink, 1));
      return {};
    }
    if (Status goes_on = sink_->progress(0); !goes_on) return goes_on;
    if (!S_ISREG(info.st_mode)) return special(parent, name, path, info);
    if (info.st_nlink == 1) return file(parent, name, path, info);
    manifest_.note_name(info.st_ino, path);
    return {};
  }

  /// A symlink or FIFO. One with several names is copied under each.
  Status special(int parent, const char* name, const std::string& path, const struct stat& info) {
    std::optional<Known> known = manifest_.find(item_, path);
    if (known && known->stamp == stamp_of(info)) return {};
    if (!how_.frozen) wait_for_next_tick(info);
    const auto entry = read_entry({parent, name}, info);
    if (!entry) return at_path(path, entry.error());
    if (Status made = make_way(path, entry->kind, known); !made) return made;
    manifest_.put(item_, path, {*entry, recorded(info)}, known);
    if (known && known->entry == *entry) return {};
    manifest_.set_pending(item_, split_path(path).first);
    return sink_->put({Op::Kind::kPut, item_, path, *entry});
  }

  Status file(int parent, const char* name, const std::string& path, const struct stat& listed) {
    std::optional<Known> known = manifest_.find(item_, path);
    const bool unmoved =
        known && known->stamp == stamp_of(listed) && known->entry.kind == Entry::Kind::kFile;
    if (unmoved && !to_confirm(listed) && !(how_.recheck && how_.recheck(path))) return {};
    if ((moved_.bytes += listed.st_size) > how_.budget)
      return fail(ErrorCode::kUnavailable, "too much has changed");
    constexpr int kFlags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    Fd fd(openat(parent, name, kFlags | O_NOATIME));
    if (!fd && errno == EPERM) fd = Fd(openat(parent, name, kFlags));
    struct stat info {};
    if (!fd || fstat(fd.get(), &info) != 0)
      return vanished() ? Status{} : errno_fault("open", path);
    if (!S_ISREG(info.st_mode)) return {};
    if (!how_.frozen)
      if (Status settled = settle(fd.get(), info); !settled) return at_path(path, settled.error());
    auto entry = read_entry({fd.get()}, info);
    if (!entry) return at_path(path, entry.error());
    if (Status made = make_way(path, entry->kind, known); !made) return made;
    const Op put{known ? Op::Kind::kPut : Op::Kind::kReplace, item_, path, *entry};
    const auto content =
        send_file(fd.get(), put, known ? &known->entry : nullptr, manifest_, *sink_);
    if (!content)
      return content.error().code == ErrorCode::kFailed ? at_path(path, content.error())
                                                        : fail(content.error());
    entry->content = *content;
    look_for_race(fd.get());
    if (struct stat after{}; unmoved && changed_at(listed) < how_.unconfirmed_from &&
                             known->entry != *entry && fstat(fd.get(), &after) == 0 &&
                             stamp_of(after) == known->stamp)
      ++owner_.silent_changes_;
    if (!known || known->entry != *entry || known->stamp != recorded(info))
      manifest_.put(item_, path, {*entry, recorded(info)}, known);
    if (known) return {};
    if (const std::string above = split_path(path).first;
        std::exchange(last_pending_, above) != above)
      manifest_.set_pending(item_, above);
    manifest_.set_links_pending(item_, path);
    return {};
  }

  /// The first of a file's names, by their bytes, carries it. That is the same name on every host.
  Status one_of_several(uint64_t inode, const std::string& path) {
    if (first_.second.empty() || first_.first != inode) {
      const auto [above, name] = split_path(path);
      const Fd parent = open_beneath(root(), above);
      struct stat info {};
      if (!parent || fstatat(parent.get(), name.c_str(), &info, AT_SYMLINK_NOFOLLOW) != 0)
        return vanished() ? Status{} : errno_fault("open", path);
      if (!S_ISREG(info.st_mode) || info.st_ino != inode) return {};
      if (Status sent = file(parent.get(), name.c_str(), path, info); !sent) return sent;
      const auto known = manifest_.find(item_, path);
      if (!known || known->entry.kind != Entry::Kind::kFile) return {};
      first_ = {inode, path};
      first_stamp_ = known->stamp;
      return {};
    }
    const Entry link{.kind = Entry::Kind::kHardLink, .target = first_.second};
    std::optional<Known> known = manifest_.find(item_, path);
    if (known && known->entry == link && known->stamp == first_stamp_) return {};
    if (Status made = make_way(path, link.kind, known); !made) return made;
    manifest_.put(item_, path,
                  {link, first_stamp_, !known || known->pending || known->entry != link}, known);
    return {};
  }

  Imager& owner_;
  Manifest& manifest_;
  uint8_t item_;
  OpSink* sink_;
  const Pass& how_;
  Moved& moved_;
  dev_t device_ = 0;
  std::optional<std::string> last_pending_;
  std::pair<uint64_t, std::string> first_;  ///< inode and path of the last file with several names
  Stamp first_stamp_;
};

Result<Imager::Moved> Imager::look(const Pass& how) {
  Moved moved;
  for (size_t item = 0; item < roots_.size(); ++item)
    if (roots_[item] >= 0)
      if (Status done = Walk(*this, static_cast<uint8_t>(item), nullptr, how, moved).run(); !done)
        return fail(done.error());
  return moved;
}

Status Imager::pass(OpSink& sink, const Pass& how) {
  Moved moved;
  begun_ = time_of_day();
  raced_ = false;
  for (size_t item = 0; item < roots_.size(); ++item)
    if (roots_[item] >= 0)
      if (Status done = Walk(*this, static_cast<uint8_t>(item), &sink, how, moved).run(); !done)
        return done;
  return raced_ ? fail(ErrorCode::kUnavailable, "something that is not frozen writes to it")
                : Status{};
}

Status scan(Manifest& manifest, std::vector<int> roots, OpSink& sink) {
  struct Silent final : OpSink {
    explicit Silent(OpSink& inner) : told(inner) {}
    Status put(const Op&) override { return {}; }
    Status progress(int64_t bytes) override { return told.progress(bytes); }
    OpSink& told;
  } silent(sink);
  if (Status done = Imager(manifest, std::move(roots)).pass(silent, {}); !done) return done;
  return manifest.send_pending(silent);
}

}  // namespace kith::volumes
