#include "copier/kept_tree.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <thread>

#include "copier/kept.h"
#include "copier/receive/standby.h"
#include "copier/room.h"
#include "copier/tree/file_moves.h"
#include "copier/tree/file_reader.h"
#include "copier/tree/journal.h"
#include "copier/tree/keeper.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

bool has_data(const Entry& entry) {
  return entry.kind == Entry::Kind::kFile && entry.size != 0;
}

/// Finds the files of a list by their content.
class WantedFiles {
 public:
  /// Gets an open file that had the content of `entry` a moment ago. False: it is still wanted.
  using Take = std::function<Result<bool>(int file, const struct stat& info,
                                          const std::string& path, const Entry& entry)>;

  explicit WantedFiles(const Journal& list)
      : hashes_(std::strtoull(list.record().c_str(), nullptr, 10)), wanted_(hashes_.seed()) {}

  Status add(const Op& op) {
    wanted_.put(op.path, {op.entry, {key_of(op.entry.content)}, Trust::kUnread}, std::nullopt);
    ++sizes_[op.entry.size];
    return wanted_.health();
  }

  Status search(const Root& root, const Take& take) {
    return Finder(root).walk([&](const std::string&, const Name& name) -> Status {
      if (!S_ISREG(name.info.st_mode) || !sizes_.contains(static_cast<uint64_t>(name.info.st_size)))
        return {};
      const Fd file = open_file(name.parent, name.name);
      const Hash128 content = content_of(file);
      for (const auto& [path, known] : wanted_.with_inode(key_of(content))) {
        const auto taken =
            known.entry.content == content ? take(file.get(), name.info, path, known.entry) : false;
        if (!taken) return fail(taken.error());
        if (!*taken) continue;
        wanted_.erase_one(path, known);
        if (--sizes_.at(known.entry.size) == 0) sizes_.erase(known.entry.size);
      }
      return wanted_.health();
    });
  }

  [[nodiscard]] bool found_all() const { return sizes_.empty(); }
  /// Has the wanted files as unread names.
  [[nodiscard]] Manifest& manifest() { return wanted_; }

  Hash128 content_of(const Fd& file) { return copier::content_of(file.get(), hashes_); }

 private:
  /// The manifest's index of inodes finds the files with that content.
  static uint64_t key_of(const Hash128& content) { return content.low; }

  Manifest hashes_;
  Manifest wanted_;
  std::map<uint64_t, int64_t> sizes_;  ///< how many are wanted of each
};

/// A kept copy while it gets the files that it shares.
class Completion {
 public:
  using Place = Status (*)(int from, int root, const std::string& path);

  Completion(CopyHost& host, const KeptCopy& kept, const Journal& list, Fd folder)
      : host_(host), kept_(kept), list_(list), folder_(std::move(folder)), wanted_(list) {}

  /// By the sizes alone. Files that `copy` can share by reflinks need nothing.
  Result<int64_t> bytes_to_copy(const std::string& copy) const {
    const auto root = open_tree(copy);
    int64_t bytes = 0;
    std::optional<bool> clones;
    OpCallback each([&](const Op& op) {
      struct stat info {};
      const auto is_it = [&](const Fd& file) {
        return fstat(file.get(), &info) == 0 && std::cmp_equal(info.st_size, op.entry.size);
      };
      if (!has_data(op.entry) || is_it(open_file_beneath(folder_.get(), op.path)) ||
          is_it(open_file_beneath(folder_.get(), join_path(kUnchangedFolder, op.path))))
        return Status{};
      const Fd shared =
          root ? open_file_beneath(root->fd.get(), root->only.empty() ? op.path : root->only)
               : Fd();
      const bool there = is_it(shared);
      if (there && !clones) clones = can_clone(shared.get());
      bytes += there ? data_bytes(info) : static_cast<int64_t>(op.entry.size);
      return Status{};
    });
    if (Status read = list_.read(each); !read) return fail(read.error());
    return clones.value_or(false) ? 0 : bytes;
  }

  Status begin() {
    auto into = make_beneath(folder_.get(), kUnchangedFolder);
    if (!into) return fail(into.error());
    into_ = std::move(*into);
    OpCallback each([&](const Op& op) { return has_data(op.entry) ? wanted_.add(op) : Status{}; });
    return list_.read(each);
  }

  /// The files in its own folder stay where they are.
  Status gather(const std::vector<std::string>& sources, Place place) {
    for (const std::string& source : sources) {
      if (source.empty() || wanted_.found_all()) continue;
      const auto root = open_tree(source);
      if (!root && root.error().code == ErrorCode::kNotFound) continue;
      const auto take = [&](int file, const struct stat&, const std::string& path,
                            const Entry& entry) {
        return source == kept_.path || entry.content == last_ ? Result<bool>(true)
                                                              : add(file, path, entry, place);
      };
      if (Status searched = root ? wanted_.search(*root, take) : fail(root.error()); !searched)
        return searched;
    }
    return syncfs(into_.get()) == 0 ? Status{} : errno_fault("sync", kept_.path);
  }

  [[nodiscard]] bool found_all() const { return wanted_.found_all(); }

 private:
  [[nodiscard]] bool can_clone(int file) const {
    const Fd trial(openat(folder_.get(), ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
    return trial && ioctl(trial.get(), FICLONE, file) == 0;
  }

  Result<bool> add(int file, const std::string& path, const Entry& entry, Place place) {
    const Fd turn = open_folder(into_.get(), ".");
    if (Status alone = lock_standby(turn.get()); !alone) return fail(alone.error());
    if (!find_kept(host_.ledger, kept_.id).value_or(KeptCopy{}).shares_files())
      return fail(ErrorCode::kConflict, kept_.name() + " needs no more files");
    if (Status placed = place(file, into_.get(), path); !placed) return fail(placed.error());
    // The source may have changed meanwhile.
    if (wanted_.content_of(open_file_beneath(into_.get(), path)) == entry.content)
      return last_ = entry.content, true;
    const auto [above, name] = split_path(path);
    (void)unlinkat(open_beneath(into_.get(), above).get(), name.c_str(), 0);
    return false;
  }

  CopyHost& host_;
  const KeptCopy& kept_;
  const Journal& list_;
  Fd folder_;
  Fd into_;
  WantedFiles wanted_;
  Hash128 last_;  ///< an export needs only one file of each content
};

Status change_kept(CopyHost& host, const KeptCopy& kept,
                   const std::function<void(KeptCopy&)>& edit) {
  return host.ledger.change([&](LedgerState& state) {
    for (KeptCopy& one : state.kept)
      if (one.id == kept.id && one.shares_files()) edit(one);
    return Status{};
  });
}

/// kUnavailable while it is on a missing disk, or is still the folder that becomes the standby.
Result<Fd> open_own_folder(const CopyHost& host, const KeptCopy& kept) {
  const auto copy = host.ledger.find(kept.item);
  if (!copy) return open_root(kept.path);
  if (identity_of(kept.path) == copy->root || host.places.locate(kept.item, *copy).empty())
    return fail(ErrorCode::kUnavailable, kept.name() + " is not in its place");
  return private_folder(kept.path);
}

Status reserve_room(CopyHost& host, const KeptCopy& kept, int64_t bytes) {
  Room room;
  const Status added = room.add(kept.path, 0, 0);
  const auto spare = added ? room.spare(kept.path) : fail(added.error());
  if (!spare) return fail(spare.error());
  const int64_t needs = bytes > std::max<int64_t>(**spare, 0) ? bytes : 0;
  const Status noted = change_kept(
      host, kept, [&](KeptCopy& one) { one.completing = true, one.needs_room = needs; });
  return needs == 0 ? noted : fail(ErrorCode::kTooLarge, "there is no room for " + kept.name());
}

Status end_sharing(CopyHost& host, const KeptCopy& kept) {
  const auto size = measure(kept.path);
  return change_kept(host, kept, [&](KeptCopy& one) {
    one.seed = 0, one.completing = false, one.needs_room = 0;
    if (size) one.bytes = size->allocated;
  });
}

}  // namespace

std::vector<std::string> sources_of(const Places& places, const LedgerState& state,
                                    const KeptCopy& kept) {
  std::vector<std::string> out = {kept.path};
  if (const auto own = state.copies.find(kept.item); own != state.copies.end()) {
    out.push_back(places.locate(kept.item, own->second));
    out.push_back(places.stage(kept.item, own->second));
  }
  for (const KeptCopy& other : state.kept)
    if (other.item == kept.item) out.push_back(other.path);
  return out;
}

Result<KeptCopy> rebuild_kept(const Places& places, const KeptCopy& kept,
                              const std::vector<std::string>& sources, int into) {
  const auto list = Journal::open(list_path(places, kept));
  if (!list)
    return fail(list.error().message + ". `kith volume export " + kept.path +
                "` exports the files that differed");
  WantedFiles wanted(*list);
  Manifest& left = wanted.manifest();
  Applier applier({into});
  OpCallback entries([&](const Op& op) {
    if (op.entry.kind != Entry::Kind::kFolder && op.entry.kind != Entry::Kind::kHardLink)
      return has_data(op.entry) ? wanted.add(op) : applier.put(op);
    left.put(op.path, {op.entry, {}, Trust::kConfirmed, true}, std::nullopt);
    return left.health();
  });
  if (Status read = list->read(entries); !read) return fail(read.error());
  const auto take = [&](int file, const struct stat& info, const std::string& path,
                        const Entry& entry) -> Result<bool> {
    if (usable_bytes(into) < data_bytes(info))
      return fail(
          "an export needs room for a temporary copy in Docker's data folder. Free some space");
    if (Status copied = copy_file(file, into, path); !copied) return fail(copied.error());
    // The source may be in use.
    const bool right = wanted.content_of(open_file_beneath(into, path)) == entry.content;
    const Status set = applier.put({right ? Op::Kind::kPut : Op::Kind::kRemove, 0, path, entry});
    return set ? Result<bool>(right) : fail(set.error());
  };
  for (const std::string& source : sources)
    if (const auto root = wanted.found_all() ? fail("it is not needed") : open_tree(source))
      if (Status searched = wanted.search(*root, take); !searched) return fail(searched.error());
  KeptCopy missing;
  while (const auto row = left.next_with(Trust::kUnread, {})) {
    count_file(missing, row->path);
    left.erase_one(row->path, row->known);
    for (const std::string& link : left.links_to(row->path)) left.set_trust(link, Trust::kUnread);
  }
  if (Status sent = left.send_pending(0, applier); !sent) return fail(sent.error());
  if (Status synced = applier.sync(); !synced) return fail(synced.error());
  return missing;
}

bool is_incomplete(const KeptCopy& kept) {
  // 0.6.0 has marked none.
  return kept.shares_files() && (kept.completing || (!kept.earlier() && !is_damaged(kept)));
}

Status complete_kept(CopyHost& host, const KeptCopy& kept) {
  auto folder = open_own_folder(host, kept);
  if (!folder) return fail(folder.error());
  const auto list = Journal::open(list_path(host.places, kept));
  if (!list && list.error().code != ErrorCode::kNotFound &&
      list.error().code != ErrorCode::kInvalid)
    return fail(list.error());
  if (!list) return end_sharing(host, kept);  // nothing says which files it lacks
  const auto copy = host.ledger.find(kept.item);
  const std::string shared = copy ? host.places.locate(kept.item, *copy) : "";
  Completion completion(host, kept, *list, std::move(*folder));
  const auto bytes = completion.bytes_to_copy(shared);
  if (Status fits = bytes ? reserve_room(host, kept, *bytes) : fail(bytes.error()); !fits)
    return fits;
  const auto gather = [&] {
    return completion.gather(sources_of(host.places, host.ledger.state(), kept), copy_file);
  };
  Status done = completion.begin();
  if (done) done = gather();
  if (done && !completion.found_all()) {
    // Rounds may have moved files past the search, so they wait for a second one.
    const auto standby = open_root(shared);
    done = standby ? lock_standby(standby->get()) : Status{};
    if (done) done = gather();
  }
  return done ? end_sharing(host, kept) : done;
}

bool completes_quickly(const Places& places, const KeptCopy& kept) {
  constexpr uint64_t kMostBytes = 256 << 20;
  constexpr uint64_t kBytesPerName = 64 << 10;
  const auto list = Journal::open(list_path(places, kept));
  uint64_t bytes = 0;
  OpCallback each([&](const Op& op) {
    return (bytes += op.entry.size + kBytesPerName) <= kMostBytes ? Status{} : fail("it is large");
  });
  return list && list->read(each);
}

void complete_all_kept(CopyHost& host) {
  constexpr Duration kShortestRest = std::chrono::seconds(2);
  constexpr Duration kLongestRest = std::chrono::minutes(10);
  const auto incomplete = [&] {
    std::vector<KeptCopy> all = host.ledger.ask([](const LedgerState& now) { return now.kept; });
    std::erase_if(all, std::not_fn(is_incomplete));
    return all;
  };
  for (std::string logged;;) {
    Duration wasted{};
    for (const KeptCopy& kept : incomplete()) {
      const Instant begun = read_now().mono;
      const Status done = complete_kept(host, kept);
      if (done) continue;
      wasted += read_now().mono - begun;
      if (const Error& why = done.error();
          why.code != ErrorCode::kUnavailable && std::exchange(logged, why.message) != why.message)
        (void)std::fprintf(stderr, "kith: completing kept data: %s\n", logged.c_str());
    }
    if (incomplete().empty()) return;
    std::this_thread::sleep_for(std::clamp(20 * wasted, kShortestRest, kLongestRest));
  }
}

Status leave_files_to_kept(CopyHost& host, const StorageItem& item, const std::string& path) {
  for (const KeptCopy& kept : host.ledger.ask([](const LedgerState& now) { return now.kept; })) {
    if (kept.item != item || kept.path == path || !is_incomplete(kept)) continue;
    const auto list = Journal::open(list_path(host.places, kept));
    auto folder = open_own_folder(host, kept);
    if (!list || !folder) continue;
    Completion completion(host, kept, *list, std::move(*folder));
    Status done = completion.begin();
    if (done) done = completion.gather({kept.path, path}, link_file);
    if (!done && done.error().code != ErrorCode::kConflict)
      return fail(kept.name() + " needs some of those files: " + done.error().message);
  }
  return {};
}

void await_completion_end(const KeptCopy& kept) {
  if (const auto turn = open_root(kept.path + "/" + kUnchangedFolder))
    (void)lock_standby(turn->get());
}

}  // namespace kith::copier
