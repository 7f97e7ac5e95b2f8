#include "copier/tree/changes.h"

#include <algorithm>
#include <ctime>
#include <sstream>

#include "io/loop.h"

namespace kith::copier {
namespace {

constexpr Duration kWatchRetry = std::chrono::minutes(1);
constexpr Duration kListEvery = std::chrono::seconds(5);
/// Looking at more opened files than this costs more than listing the open ones.
constexpr size_t kFewOpened = 128;
constexpr int64_t kBriefWalk = 500;  ///< names
/// Opening a file takes about as long as reading this much.
constexpr int64_t kBytesPerName = 32 * 1024;
/// So does a list of the open files of all processes, if it takes `kUsualList`.
constexpr int64_t kBytesPerList = 4 << 20;
constexpr Duration kUsualList = std::chrono::milliseconds(20);
constexpr int64_t kBytesAfterCrash = int64_t{1} << 30;
constexpr size_t kFilesAfterCrash = 10'000;
constexpr const char* kOpenNote = "open";

int64_t settled_before(WallTime listed) {
  return std::min(listed, read_now().wall).ms / 1000 -
         Changes::kLongestStall / std::chrono::seconds(1);
}

}  // namespace

bool covered(const Suspects& suspects, std::string path) {
  while (!path.empty()) {
    path = split_path(path).first;
    if (const auto above = suspects.find(path); above != suspects.end() && above->second)
      return true;
  }
  return false;
}

/// Narrows suspects down to the names that do differ.
class Changes::Look {
 public:
  Look(Changes& owner, const Root& root, int64_t most_names, Instant until)
      : owner_(owner),
        manifest_(owner.manifest_),
        finder_(root),
        most_names_(most_names),
        until_(until) {}

  Status run(const Suspects& suspects) {
    for (const auto& [path, below] : suspects)
      if (!covered(suspects, path))
        if (Status seen = examine(path, below); !seen) return seen;
    for (const std::string& path : std::exchange(relatives_, {}))
      if (!suspects.contains(path) && !covered(suspects, path))
        if (Status seen = examine(path, false); !seen) return seen;
    moved.emptied = gone_at_top_ != 0 && gone_at_top_ >= manifest_.count_names("");
    return manifest_.health();
  }

  Suspects found;
  Moved moved;
  int64_t spared = 0;  ///< bytes of files that seem to have only new metadata
  size_t folders = 0;

 private:
  using Known = Manifest::Known;

  void add(const std::string& path, bool below) {
    moved.any = true;
    moved.bytes += kBytesPerName;
    moved.for_names += kBytesPerName;
    if (found.size() >= Notices::kMaxPaths) found = {{"", true}};
    if (!covered(found, path)) found[path] |= below;
  }

  Status examine(const std::string& path, bool below) {
    if (covered(found, path) && !below) return {};
    if (Status in_time = check_time(); !in_time) return in_time;
    const auto name = finder_.find(path);
    if (!name) return fail(name.error());
    const auto known = manifest_.find(path);
    return *name ? compare(path, **name, known, below) : known ? gone(path) : Status{};
  }

  /// A file's other names get no event.
  void add_relatives(const std::string& path, uint64_t inode) {
    if (relatives_.size() >= Notices::kMaxPaths) return;  // the pass finds them too
    if (manifest_.with_inode(inode, 2).size() > 1 && !related_.insert(inode).second) return;
    for (Manifest::Row& other : manifest_.with_inode(inode))
      if (other.path != path) relatives_.insert(std::move(other.path));
  }

  Status gone(const std::string& path) {
    if (path.find('/') == std::string::npos && !found.contains(path)) ++gone_at_top_;
    add(path, false);
    return manifest_.each_below(path, [&](const std::string& inner, const Known& known) {
      ++moved.removed;
      add_relatives(inner, known.stamp.inode);
      return count();
    });
  }

  Status count() {
    return --most_names_ < 0 ? fail(ErrorCode::kUnavailable, "too much has changed") : check_time();
  }

  [[nodiscard]] Status check_time() const {
    return until_ != kNever && read_now().mono >= until_
               ? fail(ErrorCode::kUnavailable, "finding the changes takes too long")
               : Status{};
  }

  Status compare(const std::string& path, const Name& name, const std::optional<Known>& known,
                 bool below) {
    const bool folder = S_ISDIR(name.info.st_mode);
    const bool same_inode = known && known->stamp.inode == name.info.st_ino &&
                            known->is(Entry::Kind::kFolder) == folder;
    if (same_inode) owner_.note_links(*known, name.info);
    if (!known || !known->matches(name.info)) {
      add(path, folder && (!known || !known->is(Entry::Kind::kFolder)));
      if (known && !same_inode) add_relatives(path, known->stamp.inode);
      if (S_ISREG(name.info.st_mode)) changed_file(path, name, known, same_inode);
    }
    return folder && (below || !same_inode) ? walk(path, name, known.has_value()) : Status{};
  }

  void changed_file(const std::string& path, const Name& name, std::optional<Known> base,
                    bool same_inode) {
    const struct stat& info = name.info;
    moved.rewritten =
        moved.rewritten || (base && base->is(Entry::Kind::kFile) &&
                            (std::cmp_not_equal(base->entry.size, info.st_size) ||
                             base->entry.mtime_s != info.st_mtim.tv_sec ||
                             std::cmp_not_equal(base->entry.mtime_ns, info.st_mtim.tv_nsec)));
    const auto other = same_inode && base->is(Entry::Kind::kFile)
                           ? std::nullopt
                           : manifest_.file_with_inode(info.st_ino);
    if (other && !name.born_after(other->known.stamp.ctime_s, other->known.stamp.ctime_ns)) {
      base = other->known;
      moved.renamed += info.st_size;
      manifest_.add_to(Manifest::List::kRenamed, info.st_ino, path);
    }
    if (!same_inode && info.st_nlink > 1) add_relatives(path, info.st_ino);
    if (base && base->matches(info)) return;
    // The hashes of holes are summed too.
    const int64_t whole = owner_.file_system_ == FileSystem::kTested
                              ? data_bytes(info) + info.st_size / 1024
                              : info.st_size;
    if (base && owner_.explained(path, *base, name)) {
      spared += whole;
      return;
    }
    const TracedFile* traced = base ? owner_.ranges_.find(info.st_ino) : nullptr;
    const int64_t bytes = traced != nullptr ? traced->estimate(*base, info).value_or(whole) : whole;
    moved.bytes += bytes;
    if (same_inode && bytes > moved.largest.first) moved.largest = {bytes, path};
    moved.growth +=
        std::max<int64_t>(0, data_bytes(info) - static_cast<int64_t>(base ? base->entry.size : 0)) /
        static_cast<int64_t>(std::max<nlink_t>(info.st_nlink, 1));
  }

  Status walk(const std::string& path, const Name& name, bool known) {
    const Fd fd = open_folder(name.parent, name.name);
    if (!fd) {
      if (!vanished()) return errno_fault("open", "/" + path);
      add(path, true);
      return {};
    }
    ++folders;
    owner_.watch(fd.get(), path);
    int64_t seen = 0;
    if (Status listed =
            finder_.list(fd.get(), path,
                         [&](const std::string& inner, const Name& child) {
                           const auto before = known ? manifest_.find(inner) : std::nullopt;
                           seen += before ? 1 : 0;
                           const Status allowed = count();
                           return allowed ? compare(inner, child, before, true) : allowed;
                         });
        !listed)
      return listed;
    if (!known || seen == manifest_.count_names(path)) return {};
    for (std::string inner; !(inner = manifest_.next_name(path, inner)).empty();) {
      if (Status in_time = check_time(); !in_time) return in_time;
      const auto child = finder_.child(fd.get(), join_path(path, inner));
      if (!child) return fail(child.error());
      if (Status noted = *child ? Status{} : gone(join_path(path, inner)); !noted) return noted;
    }
    add(path, false);
    return {};
  }

  Changes& owner_;
  Manifest& manifest_;
  Finder finder_;
  int64_t most_names_;
  Instant until_;
  int64_t gone_at_top_ = 0;
  std::set<std::string> relatives_;
  std::set<uint64_t> related_;  ///< inodes whose names are among them
};

Changes::Changes(Manifest& manifest, Notifier* notifier, RangeSupport* ranges)
    : manifest_(manifest),
      notifier_(notifier),
      ranges_(manifest, ranges),
      history_(manifest),
      missed_events_(!manifest.empty()) {
  std::istringstream stored(manifest_.note(kOpenNote));
  for (uint64_t inode = 0; stored >> inode;) open_.writable.insert(inode);
}

void Changes::set_at_rest(bool at_rest) {
  if (at_rest == at_rest_) return;
  // A service may have written since the last look, so events count as they do for a primary.
  at_rest_ = false;
  collect();
  if (at_rest) ranges_.forget(), confirm_all();
  at_rest_ = at_rest;
  history_.interrupt();
  opened_lost_ = true;
}

void Changes::renew_watch(const Root& root) {
  if (watch_ || notifier_ == nullptr || !root.only.empty() || read_now().mono < watch_again_at_)
    return;
  // A try that cannot succeed would take the watches of other trees for a while.
  if (!unwatched_.empty() && (!folders_ || !notifier_->has_room_for(*folders_))) return;
  watch_.emplace(*notifier_);
  unwatched_.clear();
  suspect_all();
}

void Changes::watch(int folder, const std::string& path) {
  if (!watch_) return;
  opened_lost_ = true;  // files in it may have been opened before it was watched
  if (const Status added = watch_->add(folder, path); !added) lose_watch(added.error());
}

void Changes::lose_watch(const Error& why) {
  watch_.reset();
  history_.interrupt();
  unwatched_ = why.message;
  folders_.reset();
  // If the kernel has refused, only another try shows whether it has room again.
  if (why.code != ErrorCode::kTooLarge) watch_again_at_ = read_now().mono + kWatchRetry;
}

void Changes::note_event(const std::string& path, uint8_t flags) {
  suspects_[path] |= (flags & Notices::kBelow) != 0;
  suspect(split_path(path).first);
  if ((flags & Notices::kClosed) != 0) stored_to_.erase(path);
  if (at_rest_ || (flags & (Notices::kWritten | Notices::kClosed)) == 0) return;
  const auto known = manifest_.find(path);
  if (!known) return;
  // A direct write or a store may have ended after the file was read.
  if ((flags & Notices::kWritten) != 0 || known->trust == Trust::kRecent ||
      known->trust == Trust::kMapped || file_system_ != FileSystem::kTested) {
    const std::string& file = known->is(Entry::Kind::kHardLink) ? known->entry.target : path;
    manifest_.set_trust(file, Trust::kUnread);
    if (written_.size() < Notices::kMaxPaths) written_.insert(file);
  }
}

void Changes::collect() {
  Notices notices = watch_ ? watch_->take() : Notices{};
  for (const auto& [path, flags] : notices.paths) note_event(path, flags);
  history_.add(notices);
  if (const Status watched = notices.lost ? watch_->health() : Status{}; !watched)
    lose_watch(watched.error());
  if (notices.lost || notices.more_touched || suspects_.size() > 2 * Notices::kMaxPaths)
    suspects_ = {{"", true}};
  missed_events_ = missed_events_ || notices.lost;
  overflowed_ = overflowed_ || notices.lost;
  opened_.merge(notices.opened);
  opened_lost_ =
      opened_lost_ || notices.lost || notices.opened_lost || opened_.size() > Notices::kMaxOpened;
  if (at_rest_ || opened_.size() > Notices::kMaxOpened) opened_.clear();
}

void Changes::note_links(const Manifest::Known& known, const struct stat& info) {
  // Only one of a file's names is of that kind, so each file is counted once.
  if (!linked_outside_ && known.is(Entry::Kind::kFile) && info.st_nlink > 1)
    linked_outside_ = manifest_.with_inode(info.st_ino).size() < info.st_nlink;
}

bool Changes::may_differ() {
  collect();
  return !watch_ || !suspects_.empty() || !opened_.empty() || !stored_to_.empty() ||
         !manifest_.note(kOpenNote).empty();
}

bool Changes::wants_open_files(Now now) {
  collect();
  if (file_system_ == FileSystem::kZfs && (!opened_.empty() || !manifest_.note(kOpenNote).empty()))
    return true;
  return opened_lost_ || opened_.size() > kFewOpened || (doubts_stores_ && read_unlisted_) ||
         ((!opened_.empty() || lists_again_ || !watch_) &&
          now.mono >= listed_at_.mono + kListEvery);
}

void Changes::set_open_files(const Result<OpenFiles>& files, Now now) {
  listed_at_ = now;
  listed_ = files.has_value();
  unlisted_ = !files && files.error().code == ErrorCode::kInvalid ? files.error().message : "";
  if (!files) return;
  // One that was closed has had an event, but perhaps under a name that is gone.
  for (const uint64_t inode : open_.writable)
    if (!files->writable.contains(inode))
      for (const Manifest::Row& row : manifest_.with_inode(inode))
        note_event(row.path, Notices::kClosed);
  open_ = *files;
  read_unlisted_ = false;
  std::erase_if(unraced_, [&](uint64_t inode) { return !is_open(inode); });
  lists_again_ = opened_lost_ || !opened_.empty();
  opened_before_ = std::exchange(opened_, {});
  opened_before_lost_ = opened_lost_ || opened_before_.size() > kFewOpened;
  if (opened_before_.size() > kFewOpened) opened_before_.clear();
  opened_lost_ = false;
}

Result<Changes::Moved> Changes::look(const Root& root, bool brief, Instant until) {
  file_system_ = file_system_of(root.disk());
  if (selection_ != root.selection) {
    selection_ = root.selection;
    suspect_all();
    // A new hole may be a busy project, whose events would wake this tree.
    if (watch_ && !brief && until == kNever) collect(), watch_.reset(), history_.interrupt();
  }
  if (!brief && until == kNever) renew_watch(root);
  collect();
  ranges_.collect(read_now().mono);
  const bool walks = blind();
  spares_readings_ = false;
  missed_events_ = missed_events_ || !watch_;
  if (walks || manifest_.empty()) suspect_all();
  (void)manifest_.take(Manifest::List::kRenamed, {});
  if (manifest_.empty()) return moved_ = {true, std::numeric_limits<int32_t>::max()};

  const std::vector<std::string> unread = manifest_.unstamped(Notices::kMaxPaths);
  for (const std::string& path : unread) suspect(path);
  if (unread.size() == Notices::kMaxPaths) suspect_all();
  std::vector<std::string> only_opened;
  if (!at_rest_) {
    std::string open_here;
    for (const uint64_t inode : open_.writable)
      for (const Manifest::Row& row : manifest_.with_inode(inode)) {
        suspect(row.path);
        // Only a reading while the writers are frozen is then sure to have all their stores.
        if (file_system_ == FileSystem::kZfs && row.known.stamped() &&
            (row.known.trust != Trust::kConfirmed || open_.mapped.contains(inode)))
          manifest_.set_trust(row.path, Trust::kUnread);
        // The ranges of a traced file name each store.
        if (doubts_stores_ && row.known.trust == Trust::kRecent && !unraced_.contains(inode) &&
            ranges_.find(inode) == nullptr)
          manifest_.set_trust(row.path, Trust::kUnread);
        open_here += std::to_string(inode) + " ";
      }
    manifest_.set_note(kOpenNote, open_here);
    doubts_stores_ = false;
    for (const auto* paths : {&stored_to_, &opened_, &opened_before_})
      for (const std::string& path : *paths)
        if (suspects_.emplace(path, false).second) only_opened.push_back(path);
  }
  Look look(*this, root, brief && !walks ? kBriefWalk : std::numeric_limits<int64_t>::max(), until);
  if (Status done = look.run(suspects_); !done) return fail(done.error());
  if (walks) folders_ = look.folders;
  spares_readings_ = look.spared > kBytesPerList;
  const int64_t instead =
      spares_readings_
          ? std::max<int64_t>(kBytesPerList, kBytesPerList * (history_.list_time() / kUsualList))
          : look.spared;
  look.moved.bytes += instead;
  look.moved.for_names += instead;
  suspects_ = std::move(look.found);
  if (suspects_.empty()) caught_up();
  for (const std::string& path : only_opened)
    if (suspects_.contains(path) && stored_to_.size() < kFewOpened) stored_to_.insert(path);
  return moved_ = look.moved;
}

std::optional<std::set<std::string>> Changes::polled(const Root& root) {
  if (moved_.any || ranges_.in_use()) return std::nullopt;
  // On ZFS, only the list of mappings tells of a store.
  if (!at_rest_ && file_system_ != FileSystem::kTested &&
      (!watch_ || !manifest_.note(kOpenNote).empty()))
    return std::nullopt;
  if (!root.only.empty()) return std::set<std::string>{kSingleName};
  if (!watch_) return std::nullopt;
  std::set<std::string> paths;
  if (at_rest_) return paths;
  if (!listed_ || opened_lost_ || opened_before_lost_ || opened_.size() > kFewOpened)
    return std::nullopt;
  for (const auto* some : {&stored_to_, &opened_, &opened_before_})
    paths.insert(some->begin(), some->end());
  for (const uint64_t inode : open_.writable)
    for (Manifest::Row& row : manifest_.with_inode(inode)) paths.insert(std::move(row.path));
  return paths;
}

bool Changes::undisturbed() const {
  // The agent reads each Compose file again and again, and so may a health check.
  const auto is_polled = [this](const std::string& path) {
    return at_rest_ || opened_.contains(path) || opened_before_.contains(path);
  };
  return suspects_.empty() && (!watch_ || watch_->silent(is_polled));
}

Suspects Changes::take_suspects() {
  passed_ = passed_ || !suspects_.empty();
  return std::exchange(suspects_, {});
}

bool Changes::explained(const std::string& path, const Manifest::Known& known, const Name& name) {
  // The ranges of a traced file say where it was written.
  return file_system_ == FileSystem::kTested && history_.explains(path, known, name.info) &&
         !is_open(name.info.st_ino) && ranges_.find(name.info.st_ino) == nullptr;
}

bool Changes::may_keep_content(const std::string& path, const Manifest::Known& known,
                               const Name& name) {
  return spares_readings_ && explained(path, known, name);
}

bool Changes::keeps_content(const std::string& path, const Manifest::Known& known,
                            const struct stat& info) {
  return watch_ && history_.proves_unwritten(path, known, info, *watch_);
}

bool Changes::hear_writes(const std::string& path) {
  const uint8_t writes = watch_ && !at_rest_ ? watch_->take_writes(path) : 0;
  if (writes != 0) note_event(path, writes);
  return writes != 0;
}

void Changes::caught_up() {
  if (watch_ && !at_rest_) history_.restart();
}

void Changes::begin_try() {
  manifest_.begin_try();
  before_try_ = suspects_;
}

void Changes::end_try(bool undo) {
  manifest_.end_try(undo);
  for (const auto& [path, below] : std::exchange(before_try_, {}))
    if (undo) suspects_[path] |= below;
}

void Changes::commit(Manifest::Write write) {
  manifest_.commit(write);
  passed_ = false;
  written_.clear();
}

void Changes::roll_back() {
  manifest_.roll_back();
  missed_events_ = true;
  for (const std::string& path : std::exchange(written_, {}))
    manifest_.set_trust(path, Trust::kUnread);
  manifest_.commit();
  if (std::exchange(passed_, false)) suspect_all(), history_.interrupt();
}

Trust Changes::trust_in(const struct stat& info, bool was_unread) {
  if (at_rest_) return Trust::kConfirmed;
  read_unlisted_ = read_unlisted_ || !is_open(info.st_ino);
  if (is_open(info.st_ino) &&
      decltype(frozen_at_)(info.st_ctim.tv_sec, info.st_ctim.tv_nsec) < frozen_at_)
    unraced_.insert(info.st_ino);
  else
    unraced_.erase(info.st_ino);
  // So it is read whole after a restart.
  if (const TracedFile* traced = ranges_.find(info.st_ino);
      traced != nullptr && traced->unaudited())
    return Trust::kRecent;
  if (info.st_ctim.tv_sec >= settled_before(listed_at_.wall)) return Trust::kRecent;
  return (listed_ ? open_.mapped.contains(info.st_ino) : was_unread) ? Trust::kMapped
                                                                     : Trust::kConfirmed;
}

bool Changes::has_unconfirmed() {
  return manifest_.next_with(Trust::kRecent, {}) || manifest_.next_with(Trust::kMapped, {});
}

void Changes::recheck(Trust trust, const std::function<bool(const Manifest::Known&)>& chosen) {
  for (auto row = manifest_.next_with(trust, {}); row;
       row = manifest_.next_with(trust, row->path)) {
    const bool written = open_.writable.contains(row->known.stamp.inode) ||
                         ranges_.find(row->known.stamp.inode) != nullptr ||
                         (!listed_ && listed_at_.wall != WallTime{});
    if (chosen(row->known))
      manifest_.set_trust(row->path, written ? Trust::kUnread : Trust::kDoubted);
  }
}

void Changes::confirm(Rereading when) {
  const int64_t settled = settled_before(listed_at_.wall);
  const auto is_settled = [&](const Manifest::Known& known) {
    return known.stamp.ctime_s < settled;
  };
  recheck(Trust::kMapped, [&](const Manifest::Known& known) {
    return listed_ && !open_.mapped.contains(known.stamp.inode);
  });
  if (when == Rereading::kInPass || !listed_) return recheck(Trust::kRecent, is_settled);
  // A database must not wait for the second reading of an import.
  for (const uint64_t inode : open_.writable)
    for (const Manifest::Row& row : manifest_.with_inode(inode))
      if (row.known.trust == Trust::kRecent && is_settled(row.known))
        manifest_.set_trust(row.path, Trust::kUnread);
  second_readings_.begin(settled);
}

void Changes::trust_unopened(const OpenFiles& files) {
  collect();
  if (!watch_ || overflowed_) return;
  for (const uint64_t inode : files.writable)
    for (const Manifest::Row& row : manifest_.with_inode(inode))
      if (row.known.trust == Trust::kRecent) manifest_.set_trust(row.path, Trust::kUnread);
  manifest_.replace_trust(Trust::kRecent, Trust::kConfirmed);
}

void Changes::confirm_all() {
  collect();
  for (const Trust trust : {Trust::kRecent, Trust::kMapped})
    recheck(trust, [](const Manifest::Known&) { return true; });
  // There a store may move no stamp at all, and only closing the file tells of it.
  if (file_system_ == FileSystem::kFuse || (file_system_ > FileSystem::kZfs && missed_events_))
    doubt_all();
}

void Changes::doubt_after_crash() {
  confirm_all();

  for (const uint64_t inode : open_.writable)
    for (const Manifest::Row& row : manifest_.with_inode(inode))
      manifest_.set_trust(row.path, Trust::kUnread);
  int64_t bytes = 0;
  for (const Manifest::Row& row : manifest_.newest(kFilesAfterCrash)) {
    if (row.known.is(Entry::Kind::kFile)) manifest_.set_trust(row.path, Trust::kDoubted);
    if ((bytes += row.known.stamp.size) >= kBytesAfterCrash) break;
  }
}

void Changes::doubt_open(const OpenFiles& files) {
  collect();
  if (!watch_ || overflowed_) return doubt_all();
  for (const uint64_t inode : files.writable)
    for (const Manifest::Row& row : manifest_.with_inode(inode))
      manifest_.set_trust(row.path, Trust::kUnread);
}

void Changes::note_freeze() {
  timespec now{};
  clock_gettime(CLOCK_REALTIME_COARSE, &now);
  frozen_at_ = {now.tv_sec, now.tv_nsec};
}

void Changes::doubt_all() {
  ranges_.forget();
  for (const Trust trust : {Trust::kConfirmed, Trust::kRecent, Trust::kMapped, Trust::kDoubted})
    manifest_.replace_trust(trust, Trust::kUnread);
}

}  // namespace kith::copier
