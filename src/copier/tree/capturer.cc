#include "copier/tree/capturer.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <ctime>

#include "copier/tree/file_reader.h"
#include "copier/tree/metadata.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

/// A long pass commits the manifest this often, so that an interruption costs little.
constexpr Duration kCheckpointEvery = std::chrono::seconds(20);

std::pair<int64_t, int64_t> time_of_day() {
  timespec now{};
  clock_gettime(CLOCK_REALTIME, &now);
  return {now.tv_sec, now.tv_nsec};
}

/// From here on, once the clock has ticked, the content is that of the stamp until the stamp moves.
Status settle(int fd, TracedFile* traced) {
  await_writes(fd);
  if (traced != nullptr) traced->collect(read_now().mono);
  return flush_pages(fd);
}

/// Waits until no change can leave the stamp of `info` as it is. Until then the mode, the owner and
/// the times can change under it, so they are read again.
void await_stamp(const Handle& file, struct stat& info) {
  wait_for_next_tick(info.st_ctim);
  struct stat again {};
  if (fstatat(file.fd, file.name == nullptr ? "" : file.name, &again,
              AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW) == 0 &&
      stamp_of(again) == stamp_of(info))
    info = again;
}

/// One pass over one tree.
class Capturer {
 public:
  Capturer(Changes& changes, const Root& root, OpSink& sink, const Pass& how)
      : changes_(changes),
        manifest_(changes.manifest()),
        root_(root),
        sink_(sink),
        how_(how),
        settles_(!how.frozen && file_system_of(root.disk()) == FileSystem::kTested) {}

  Status run() {
    next_ = changes_.take_suspects();
    // A rename costs the standby three syncs.
    if (how_.renames && std::cmp_greater(changes_.last_look().renamed, kBlock))
      if (Status sent = send_renames(); !sent) return sent;
    while (!next_.empty()) {
      const Suspects batch = std::exchange(next_, {});
      Finder finder(root_);
      for (const auto& [path, below] : batch)
        if (!covered(batch, path))
          if (Status sent = examine(finder, path, below); !sent) return sent;
      first_ = {};
      if (Status linked = manifest_.take(
              Manifest::List::kLinked,
              [&](uint64_t inode, const std::string& path) { return one_of_several(inode, path); });
          !linked)
        return linked;
    }
    if (Status healthy = manifest_.health(); !healthy) return healthy;
    if (!how_.frozen && !raced_) changes_.caught_up();
    if (how_.frozen && (raced_ || (!how_.of_snapshot && !changes_.quiet())))
      return fail(ErrorCode::kUnavailable, "something that is not frozen writes to it");
    return {};
  }

 private:
  using Known = Manifest::Known;
  using enum Entry::Kind;

  [[nodiscard]] Known recorded(const Entry& entry, const struct stat& info) const {
    return {entry, stamp_of(info), how_.frozen ? Trust::kUnread : Trust::kConfirmed};
  }

  /// After the file or folder was read.
  void look_for_race(int fd) {
    struct stat info {};
    if (!how_.frozen || fstat(fd, &info) != 0) return;
    const std::pair<int64_t, int64_t> changed(info.st_ctim.tv_sec, info.st_ctim.tv_nsec);
    raced_ = raced_ || (changed > begun_ && changed <= time_of_day());
  }

  /// It has changed again just now.
  Status retry(const std::string& path) {
    changes_.suspect(path);
    raced_ = true;
    return {};
  }

  Status failed(const std::string& path, const Error& error) {
    return error.code == ErrorCode::kNotFound ? retry(path) : at_path(path, fail(error));
  }

  Status keep(const std::string& path, KeepCause cause) {
    if (changes_.at_rest()) return {};
    return sink_.put({.kind = Op::Kind::kKeep,
                      .item = how_.item,
                      .path = path,
                      .offset = static_cast<uint64_t>(cause)});
  }

  /// The path no longer names that file, so its other names are looked at again.
  void release(const std::string& path, const Known& known) {
    if (known.is(kHardLink)) next_.emplace(known.entry.target, false);
    if (!known.is(kFile)) return;
    for (const std::string& link : manifest_.links_to(path)) {
      manifest_.set_trust(link, Trust::kUnread);
      next_.emplace(link, false);
    }
  }

  Status send_renames() {
    Finder finder(root_);
    uint64_t last = 0;
    bool any = false;
    const auto move = [&](uint64_t inode, const std::string& to) -> Status {
      if (std::exchange(last, inode) == inode) return {};
      const auto carrier = manifest_.file_with_inode(inode);
      if (!carrier || carrier->path == to) return {};
      const auto& [from, known] = *carrier;
      const auto old = finder.find(from);
      if (!old) return fail(old.error());
      const bool stays = *old && (*old)->info.st_ino == inode;
      if ((stays && from < to) || !manifest_.move_out(from, to)) return {};
      if (*old) next_.emplace(from, false);
      release(from, known);
      any = true;
      return sink_.put(
          {.kind = Op::Kind::kMove, .item = how_.item, .path = to, .bytes = as_bytes(from)});
    };
    if (Status moved = manifest_.take(Manifest::List::kRenamed, move); !moved || !any) return moved;
    if (Status placed = manifest_.place_moved(
            [&](const std::string& path, const Known& known) {
              return release(path, known), Status{};
            },
            [&](const std::string& path, const Known&) {
              return manifest_.set_links_pending(path), Status{};
            });
        !placed)
      return placed;
    return sink_.put({Op::Kind::kPlace, how_.item});
  }

  Status remove(const std::string& path) {
    if (Status erased = manifest_.erase(path,
                                        [&](const std::string& inner, const Known& known) {
                                          release(inner, known);
                                          return known.is(kFile) && known.trust == Trust::kRelocated
                                                     ? keep(inner, KeepCause::kMissing)
                                                     : Status{};
                                        });
        !erased)
      return erased;
    manifest_.set_pending(split_path(path).first);
    return sink_.put({Op::Kind::kRemove, how_.item, path});
  }

  /// An entry of another kind goes first, with all below it.
  Status make_way(const std::string& path, Entry::Kind kind, std::optional<Known>& known) {
    if (!known || known->is(kind)) return {};
    known.reset();
    return remove(path);
  }

  [[nodiscard]] bool in_known_folder(const std::string& path) {
    const auto above = manifest_.find(split_path(path).first);
    return path.empty() || (above && above->is(kFolder));
  }

  Status examine(Finder& finder, const std::string& path, bool below) {
    const auto name = finder.find(path);
    if (!name) return fail(name.error());
    // The next look finds its new name, and needs the old entry.
    if (!*name && !changes_.at_rest() && !how_.of_snapshot && changes_.renamed_since_look(path))
      return retry(path);
    if (!*name) return manifest_.find(path) ? remove(path) : Status{};
    return in_known_folder(path) ? visit(finder, path, **name, below)
                                 : retry(split_path(path).first);
  }

  Status visit(const Finder& finder, const std::string& path, const Name& name, bool below) {
    if (Status goes_on = sink_.progress(0); !goes_on) return goes_on;
    if (S_ISDIR(name.info.st_mode)) return folder(finder, path, name, below);
    if (!S_ISREG(name.info.st_mode)) return special(path, name);
    if (name.info.st_nlink <= 1) return file(path, name);
    manifest_.add_to(Manifest::List::kLinked, name.info.st_ino, path);
    if (gathered_.size() >= Notices::kMaxPaths) gathered_.clear();
    if (gathered_.insert(name.info.st_ino).second)
      for (const Manifest::Row& other : manifest_.with_inode(name.info.st_ino))
        manifest_.add_to(Manifest::List::kLinked, name.info.st_ino, other.path);
    return {};
  }

  Status folder(const Finder& finder, const std::string& path, Name name, bool below) {
    const Fd fd = open_folder(name.parent, name.name);
    if (!fd) return vanished() ? retry(path) : errno_fault("open", "/" + path);
    std::optional<Known> known = manifest_.find(path);
    if (Status made = make_way(path, kFolder, known); !made) return made;
    below = below || !known;
    if (below && !how_.of_snapshot) changes_.watch(fd.get(), path);
    // Its own events were missed until now.
    if (below) changes_.suspect(path);
    if (!known || !known->matches(name.info)) {
      if (!how_.frozen) await_stamp({fd.get()}, name.info);
      const auto entry =
          root_.only.empty() ? read_entry({fd.get()}, name.info) : Entry{.mode = 0700};
      if (!entry) return failed(path, entry.error());
      Known now = recorded(*entry, name.info);
      now.pending = !known || known->pending || known->entry != *entry;
      manifest_.put(path, now, known);
      if (!known) manifest_.set_pending(split_path(path).first);
    }
    if (root_.only.empty()) look_for_race(fd.get());
    if (!below) return {};
    for (std::string inner; known && !(inner = manifest_.next_name(path, inner)).empty();) {
      const auto child = finder.child(fd.get(), join_path(path, inner));
      if (!child) return fail(child.error());
      if (Status removed = *child ? Status{} : remove(join_path(path, inner)); !removed)
        return removed;
    }
    return finder.list(fd.get(), path, [&](const std::string& inner, const Name& child) {
      return visit(finder, inner, child, true);
    });
  }

  /// A symlink, FIFO or whiteout. One with several names is copied under each.
  Status special(const std::string& path, Name name) {
    std::optional<Known> known = manifest_.find(path);
    if (known && known->matches(name.info)) return {};
    if (!how_.frozen) await_stamp({name.parent, name.name.c_str()}, name.info);
    const auto entry = read_entry({name.parent, name.name.c_str()}, name.info);
    if (!entry) return failed(path, entry.error());
    if (Status made = make_way(path, entry->kind, known); !made) return made;
    manifest_.put(path, recorded(*entry, name.info), known);
    if (known && known->entry == *entry) return {};
    manifest_.set_pending(split_path(path).first);
    return sink_.put({Op::Kind::kPut, how_.item, path, *entry});
  }

  /// What it means if this file has other content than the manifest; none if it was written to.
  [[nodiscard]] std::optional<KeepCause> unexplained(const Known& known, const Entry& now,
                                                     const Name& name) const {
    const Entry& old = known.entry;
    if (old.size != now.size || old.mtime_s != now.mtime_s || old.mtime_ns != now.mtime_ns)
      return {};
    if (known.trust == Trust::kLearned || known.trust == Trust::kRelocated)
      return changes_.is_open(name.info.st_ino) ? std::nullopt : std::optional(KeepCause::kDiffers);
    if ((known.trust != Trust::kConfirmed && known.trust != Trust::kDoubted) ||
        known.stamp.inode != name.info.st_ino ||
        name.born_after(known.stamp.ctime_s, known.stamp.ctime_ns))
      return {};
    return known.stamp == stamp_of(name.info) ? KeepCause::kChanged : KeepCause::kDiffers;
  }

  /// Of a file that nothing has written to since it was read; otherwise none.
  std::optional<Entry> new_metadata(const std::string& path, Name& name, const Known& known) {
    if (how_.leaves || !changes_.may_keep_content(path, known, name)) return {};
    await_stamp({name.parent, name.name.c_str()}, name.info);
    auto entry = read_entry({name.parent, name.name.c_str()}, name.info);
    // Afterwards, so that the events also show that the name has stayed with that file.
    if (!entry || !changes_.keeps_content(path, known, name.info)) return {};
    entry->content = known.entry.content;
    return std::move(*entry);
  }

  Status send_metadata(const std::string& path, const Name& name, const Known& known, Entry entry) {
    manifest_.put(path, {entry, stamp_of(name.info), known.trust, known.pending, known.origin},
                  known);
    if (entry == known.entry) return {};
    entry.content = {};
    return sink_.put({Op::Kind::kPut, how_.item, path, std::move(entry)});
  }

  Status file(const std::string& path, Name name) {
    std::optional<Known> known = manifest_.find(path);
    if (known && known->matches(name.info) && known->is(kFile)) return {};
    if (auto entry = known ? new_metadata(path, name, *known) : std::nullopt)
      return send_metadata(path, name, *known, std::move(*entry));
    if (!how_.frozen && changes_.hear_writes(path)) known = manifest_.find(path);
    const uint64_t inode = name.info.st_ino;
    const Fd fd = open_file(name.parent, name.name);
    const struct stat& info = name.info;
    if (!fd || fstat(fd.get(), &name.info) != 0)
      return vanished()      ? retry(path)
             : disk_failed() ? unreadable(path, name, known, errno_fault("open", "it").value())
                             : errno_fault("open", "/" + path);
    if (!S_ISREG(info.st_mode) || info.st_ino != inode) return retry(path);
    if (!how_.frozen) await_stamp({fd.get()}, name.info);
    if (!how_.frozen && !changes_.at_rest() &&
        (changes_.is_open(inode) ||
         (known && known->stamp.inode == inode && known->stamp != stamp_of(info))))
      changes_.ranges().trace(root_, fd.get(), info);
    TracedFile* const traced =
        info.st_size < ChangedRanges::kLargeFile ? nullptr : changes_.ranges().find(inode);
    if (how_.running) await_writes(fd.get());
    if (traced != nullptr && !settles_) traced->collect(read_now().mono);
    if (Status settled = settles_ ? settle(fd.get(), traced) : Status{}; !settled)
      return failed(path, settled.error());
    auto entry = read_entry({fd.get()}, info);
    if (!entry) return failed(path, entry.error());
    if (Status made = make_way(path, kFile, known); !made) return made;
    const bool leaves = settles_ && how_.leaves && how_.leaves(info, known);
    if (known && (leaves || known->entry.content == kContentInPlace)) {
      known.reset();
      if (Status removed = remove(path); !removed) return removed;
    }
    if (leaves) {
      entry->content = kContentInPlace;
      note_file(path, recorded(*entry, info), known, info);
      return sink_.put({Op::Kind::kReplace, how_.item, path, *entry});
    }

    FileToSend sent{fd.get(),
                    may_skip_holes(fd.get(), info),
                    {known ? Op::Kind::kPut : Op::Kind::kReplace, how_.item, path, *entry},
                    known ? &known->entry : nullptr};
    sent.frozen = how_.frozen && !how_.of_snapshot && !how_.running;
    if (traced != nullptr) sent.blocks = traced->plan(fd.get(), known, info);
    // Space that was only reserved counts as allocated, and is reported as a hole.
    if (const uint64_t read_whole =
            entry->size - (sent.blocks.all ? 0 : std::min(entry->size, known->entry.size));
        settles_ && read_whole >= kChunk)
      sent.skips_holes = true;
    if (known)
      sent.differs = [&] {
        struct stat after {};
        const auto cause = unexplained(*known, *entry, name);
        return cause && fstat(fd.get(), &after) == 0 && stamp_of(after) == stamp_of(info)
                   ? keep(path, *cause)
                   : Status{};
      };
    const auto content = send_file(sent, manifest_, sink_);
    if (!content)
      return sent.unreadable
                 ? unreadable(path, name, sent.announced ? std::nullopt : known, content.error())
                 : fail(content.error());
    entry->content = *content;
    if (traced != nullptr)
      traced->was_read(fd.get(), *entry, stamp_of(info), sent.changed, settles_);
    look_for_race(fd.get());
    note_file(path, recorded(*entry, info), known, info);
    return {};
  }

  void note_file(const std::string& path, Known now, const std::optional<Known>& known,
                 const struct stat& info) {
    if (!how_.frozen) now.trust = changes_.trust_in(info, known && known->trust == Trust::kUnread);
    if (known && known->entry.content == now.entry.content) now.origin = known->origin;
    manifest_.put(path, now, known);
    if (known) {
      if (!changes_.at_rest()) manifest_.set_flaw(path, {});
      if (known->stamp.inode != info.st_ino) release(path, *known);
    } else {
      if (const std::string above = split_path(path).first;
          std::exchange(last_pending_, above) != above)
        manifest_.set_pending(above);
      manifest_.set_links_pending(path);
    }
    if (const Instant time = read_now().mono; !how_.frozen && time >= checkpoint_at_) {
      manifest_.commit();
      checkpoint_at_ = time + kCheckpointEvery;
    }
  }

  /// Rounds go on if the standby has all that was written to the file.
  Status unreadable(const std::string& path, const Name& name, const std::optional<Known>& known,
                    const Error& error) {
    // A disk that has failed as a whole says nothing about this file.
    if (fsync(root_.disk()) != 0) return at_path(path, fail(error));
    if (!changes_.at_rest() && known && known->is(kFile) && known->trust == Trust::kDoubted &&
        known->stamp == stamp_of(name.info)) {
      manifest_.set_trust(path, Trust::kConfirmed);
      manifest_.set_flaw(
          path, error.message +
                    ". Check the primary's disk. `kith conflicts` shows how to restore the file");
      return keep(path, KeepCause::kUnreadable);
    }
    if (how_.unreadable != nullptr) *how_.unreadable = path;
    return at_path(path, fail(ErrorCode::kInvalid,
                              error.message + ". Check its disk, then replace or remove the file"));
  }

  /// The first of a file's names, by their bytes, carries it. That is the same name on every host.
  Status one_of_several(uint64_t inode, const std::string& path) {
    gathered_.clear();
    Finder finder(root_);
    const auto name = finder.find(path);
    if (!name) return fail(name.error());
    if (!*name || !S_ISREG((*name)->info.st_mode) || (*name)->info.st_ino != inode ||
        !in_known_folder(path))
      return retry(path);
    if (!first_ || first_->known.stamp.inode != inode) {
      if (Status sent = file(path, **name); !sent) return sent;
      if (const auto known = manifest_.find(path); known && known->is(kFile))
        first_ = {path, *known};
      return {};
    }
    Known link = recorded({.kind = kHardLink, .target = first_->path}, {});
    link.stamp = first_->known.stamp;
    std::optional<Known> known = manifest_.find(path);
    if (known && known->entry == link.entry && known->stamp == link.stamp &&
        known->trust == link.trust)
      return {};
    if (known && known->is(kHardLink) && known->entry != link.entry) release(path, *known);
    if (Status made = make_way(path, kHardLink, known); !made) return made;
    link.pending = !known || known->pending || known->entry != link.entry;
    manifest_.put(path, link, known);
    return {};
  }

  Changes& changes_;
  Manifest& manifest_;
  const Root& root_;
  OpSink& sink_;
  const Pass& how_;
  bool settles_;  ///< ZFS would sync its whole pool for each file
  Suspects next_;
  std::pair<int64_t, int64_t> begun_ = time_of_day();
  Instant checkpoint_at_ = read_now().mono + kCheckpointEvery;
  bool raced_ = false;
  std::optional<std::string> last_pending_;
  std::set<uint64_t> gathered_;         ///< inodes whose known names are in the list
  std::optional<Manifest::Row> first_;  ///< of the last file with several names
};

}  // namespace

void wait_for_next_tick(const timespec& ctime) {
  constexpr int64_t kNs = 1'000'000'000;
  constexpr int64_t kLongestTick = kNs / 20;
  while (true) {
    timespec now{};
    clock_gettime(CLOCK_REALTIME_COARSE, &now);
    const int64_t seconds = std::clamp<int64_t>(ctime.tv_sec - now.tv_sec, -2, 2);
    const int64_t ahead = seconds * kNs + ctime.tv_nsec - now.tv_nsec;
    // A file system with whole seconds, such as ext4 with small inodes, has ticks of that length.
    const int64_t tick_ends = ctime.tv_nsec == 0 ? ahead + kNs - 1 : ahead;
    // A stamp far in the future stems from before a step of the clock, and any write changes it.
    if (tick_ends < 0 || ahead > kLongestTick) return;
    const timespec pause{0, 500'000};
    nanosleep(&pause, nullptr);
  }
}

void wait_for_next_tick() {
  timespec now{};
  clock_gettime(CLOCK_REALTIME, &now);
  wait_for_next_tick(now);
}

Status send_changes(Changes& changes, const Root& root, OpSink& sink, const Pass& how) {
  return Capturer(changes, root, sink, how).run();
}

Status scan(Changes& changes, const Root& root, OpSink& sink, const Pass& how) {
  const auto moved = changes.look(root);
  Status done = moved ? send_changes(changes, root, sink, how) : fail(moved.error());
  if (done) done = changes.manifest().send_pending(how.item, sink);
  done ? changes.commit(std::cmp_less(moved->bytes, kChunk) ? Manifest::Write::kLater
                                                            : Manifest::Write::kNow)
       : changes.roll_back();
  return done ? changes.manifest().health() : done;
}

}  // namespace kith::copier
