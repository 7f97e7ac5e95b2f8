#include "copier/restore/reuse.h"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <ctime>
#include <unordered_set>

#include "base/hash.h"
#include "base/json.h"
#include "copier/restore/linked_trees.h"
#include "copier/room.h"
#include "copier/tree/file_moves.h"
#include "copier/tree/metadata.h"
#include "copier/tree/root.h"
#include "state/host_paths.h"
#include "state/json_read.h"

namespace kith::copier {
namespace {

constexpr int64_t kLeastReusedTree = int64_t{16} << 20;
/// Room counts this for each name.
constexpr int64_t kBlockOfName = 4096;

/// One line of `restic ls --json`, or of `restic restore --json -vv`.
struct ResticLine {
  std::string path;
  std::string kind;  ///< the type of a node, or what a restore would do with it
  int64_t size = 0;
  uint32_t mode = 0;
  uint32_t uid = 0;
  uint32_t gid = 0;
  std::string mtime;

  explicit ResticLine(const std::string& line) {
    const auto json = parse_object(line);
    json_read::Fault ignored;
    const json_read::Value value(json ? &*json : nullptr, "", ignored);
    if (!value["path"].read(path)) value["item"].read(path);
    if (!value["type"].read(kind)) value["action"].read(kind);
    value["size"].read_number(size, 0, kMaxFileSize);
    value["mode"].read_number(mode, 0, UINT32_MAX);
    value["uid"].read_number(uid, 0, UINT32_MAX);
    value["gid"].read_number(gid, 0, UINT32_MAX);
    value["mtime"].read(mtime);
  }

  /// kith runs restic in UTC, and Go leaves out the zeros at the end of a fraction.
  [[nodiscard]] bool describes(const struct stat& info) const {
    std::tm parts{};
    std::array<char, 64> seconds{};
    if (gmtime_r(&info.st_mtim.tv_sec, &parts) == nullptr ||
        strftime(seconds.data(), seconds.size(), "%FT%T", &parts) == 0)
      return false;
    std::string fraction = std::to_string(1'000'000'000 + info.st_mtim.tv_nsec).replace(0, 1, ".");
    fraction.erase(fraction.find_last_not_of(".0") + 1);
    return S_ISREG(info.st_mode) && size == info.st_size && uid == info.st_uid &&
           gid == info.st_gid && (mode & 0777U) == (info.st_mode & 0777U) &&
           mtime == seconds.data() + fraction + "Z";
  }
};

/// Empty unless restic's `location` lies in the swap's tree.
std::string path_in_swap(const Swap& swap, const std::string& location) {
  return location.starts_with(swap.stored + "/") ? location.substr(swap.stored.size() + 1) : "";
}

bool untouched(const Swap& swap, const struct stat& info) {
  return int64_t{info.st_ctim.tv_sec} * 1'000'000'000 + info.st_ctim.tv_nsec < swap.compared_ns;
}

/// Picks the files of one tree that restic has found equal, and adds up the others.
struct ReuseChoice {
  ReuseChoice(const RestoreNotes& notes, const Swap& of)
      : swap(of), present(open_folder(AT_FDCWD, of.place)), list(notes.placeholders(of)) {}

  void consider(const ResticLine& node, bool equal) {
    const std::string path = path_in_swap(swap, node.path);
    if (path.empty() || swap.spares(path)) return;
    ++names;
    struct stat info {};
    // Two files of the snapshot must not become one.
    if (!equal || node.size == 0 || !stat_beneath(present.get(), path, info) ||
        !node.describes(info) || !untouched(swap, info) ||
        (info.st_nlink > 1 && !linked.insert(info.st_ino).second)) {
      other_bytes = std::min<int64_t>(other_bytes + node.size, kMaxFileSize);
      return;
    }
    list.add(path);
    ++reused;
    reused_bytes += data_bytes(info);
  }

  const Swap& swap;
  Fd present;
  TextList list;
  std::unordered_set<ino_t> linked;
  int64_t names = 0;
  int64_t reused = 0;
  int64_t reused_bytes = 0;
  int64_t other_bytes = 0;
};

/// The two tops of a swap, and its list of `INODE PATH`.
class Placeholders {
 public:
  enum class State : uint8_t { kFresh, kLinked, kStale, kRestored };
  using Visit = std::function<Status(const std::string& path, ino_t inode)>;

  Placeholders(const RestoreNotes& notes, const Swap& swap)
      : swap_(swap),
        list_(notes.placeholders(swap)),
        present_(open_folder(AT_FDCWD, swap.place)),
        stage_(open_folder(AT_FDCWD, swap.download())),
        linking_(name_exists(notes.linked)) {}

  [[nodiscard]] int stage() const { return stage_.get(); }

  /// The list has only paths before.
  [[nodiscard]] Status create() const {
    TextList made(list_);
    const Status done = each_text(list_, [&](const std::string& path) -> Status {
      struct stat info {};
      if (!stat_beneath(present_.get(), path, info) || !untouched(swap_, info)) return {};
      const auto [above, name] = split_path(path);
      const auto folder = make_beneath(stage(), above);
      if (!folder) return fail(folder.error());
      const Fd file(
          openat(folder->get(), name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
      const std::array times = {info.st_mtim, info.st_mtim};
      if (!file || ftruncate(file.get(), info.st_size) != 0 ||
          futimens(file.get(), times.data()) != 0 || fstat(file.get(), &info) != 0)
        return errno_fault("stage", "/" + path);
      made.add(std::to_string(info.st_ino) + " " + path);
      return {};
    });
    return done ? made.commit() : done;
  }

  [[nodiscard]] Status each(const Visit& visit) const {
    if (swap_.compared_ns == 0) return {};
    return each_text(list_, [&](const std::string& text) {
      return visit(text.substr(text.find(' ') + 1), std::strtoull(text.c_str(), nullptr, 10));
    });
  }

  [[nodiscard]] State state(const std::string& path, ino_t inode) const {
    const Fd staged = open_file_beneath(stage(), path);
    const Fd live = open_file_beneath(present_.get(), path);
    struct stat own {};
    struct stat theirs {};
    if (inode == 0 || fstat(staged.get(), &own) != 0) return State::kStale;
    const bool there = fstat(live.get(), &theirs) == 0;
    if (there && own.st_ino == theirs.st_ino) return State::kLinked;
    if (own.st_ino != inode) return State::kRestored;
    // A link moves the ctime.
    if (!there || (!linking_ && !untouched(swap_, theirs))) return State::kStale;
    const auto wanted = read_entry({staged.get()}, own);
    const auto found = read_entry({live.get()}, theirs);
    return wanted && found && *wanted == *found ? State::kFresh : State::kStale;
  }

  /// restic gives the further names of a file to its placeholder too.
  [[nodiscard]] Result<std::map<std::string, std::string>> names_of(
      const std::map<ino_t, std::string>& first_names) const {
    std::map<std::string, std::string> out;
    if (first_names.empty()) return out;
    const Root root{open_folder(stage(), ".")};
    const Status walked = Finder(root).walk([&](const std::string& path, const Name& name) {
      if (const auto first = first_names.find(name.info.st_ino);
          first != first_names.end() && first->second != path)
        out[path] = first->second;
      return Status{};
    });
    if (!walked) return fail(walked.error());
    return out;
  }

  /// The first name of a file comes last, so that a repetition finds the others.
  [[nodiscard]] Status link() const {
    std::map<ino_t, std::string> several;
    Status done = each([&](const std::string& path, ino_t inode) -> Status {
      struct stat info {};
      if (!stat_beneath(stage(), path, info)) return errno_fault("examine", "/" + path);
      if (info.st_ino != inode) return {};
      if (info.st_nlink > 1) return several[inode] = path, Status{};
      return link_beneath(present_.get(), path, stage(), path);
    });
    const auto others = done ? names_of(several) : fail(done.error());
    if (!others) return fail(others.error());
    for (const auto& [path, first] : *others)
      if (done) done = link_beneath(present_.get(), first, stage(), path);
    for (const auto& [inode, path] : several)
      if (done) done = link_beneath(present_.get(), path, stage(), path);
    return done;
  }

 private:
  const Swap& swap_;
  std::string list_;
  Fd present_;
  Fd stage_;
  bool linking_;
};

Result<std::set<std::string>> lost_paths(const RestoreNotes& notes, const Swap& swap) {
  std::set<std::string> out;
  if (!name_exists(notes.lost(swap))) return out;
  const Status read = each_text(
      notes.lost(swap), [&](const std::string& path) { return out.insert(path), Status{}; });
  if (!read) return fail(read.error());
  return out;
}

/// What restic has written of a damaged file must not be taken for that file.
Status remove_lost(const RestoreNotes& notes, const Swap& swap,
                   const std::vector<std::string>& locations) {
  auto lost = lost_paths(notes, swap);
  if (!lost) return fail(lost.error());
  const Placeholders tree(notes, swap);
  std::map<ino_t, std::string> several;
  for (const std::string& location : locations) {
    if (path_within(swap.stored, location) || location == "/")
      return fail(ErrorCode::kInvalid,
                  "all of " + swap.item.text() + " is damaged. Leave it out with --keep");
    const std::string path = path_in_swap(swap, location);
    if (path.empty() || swap.spares(path)) continue;
    lost->insert(path);
    if (struct stat info{};
        stat_beneath(tree.stage(), path, info) && S_ISREG(info.st_mode) && info.st_nlink > 1)
      several[info.st_ino] = path;
  }
  const auto others = tree.names_of(several);
  if (!others) return fail(others.error());
  for (const auto& [path, first] : *others) lost->insert(path);
  if (lost->empty()) return {};
  TextList list(notes.lost(swap));
  for (const std::string& path : *lost) list.add(path);
  Status done = list.commit();
  for (const std::string& path : *lost)
    if (done) done = remove_beneath(tree.stage(), path);
  return done;
}

/// Adds what a refill would write to `room`.
Result<bool> any_stale(const RestoreNotes& notes, const Replacement& one, Room& room) {
  bool any = false;
  for (const Swap& swap : one.swaps) {
    const Placeholders tree(notes, swap);
    const Status counted = tree.each([&](const std::string& path, ino_t inode) {
      if (tree.state(path, inode) != Placeholders::State::kStale) return Status{};
      struct stat info {};
      any = true;
      return room.add(swap.stage, stat_beneath(tree.stage(), path, info) ? info.st_size : 0, 0);
    });
    if (!counted) return fail(counted.error());
  }
  return any;
}

/// A stale file keeps its entry, with the inode 0, until restic has reported on it. What an
/// interrupted run has left there may be damaged, and would pass for whole in the next.
Status remove_stale(const RestoreNotes& notes, const Swap& swap) {
  const Placeholders tree(notes, swap);
  TextList left(notes.placeholders(swap));
  const Status done = tree.each([&](const std::string& path, ino_t inode) {
    const Placeholders::State state = tree.state(path, inode);
    if (state == Placeholders::State::kFresh) left.add(std::to_string(inode) + " " + path);
    if (state != Placeholders::State::kStale) return Status{};
    left.add("0 " + path);
    return remove_beneath(tree.stage(), path);
  });
  return done ? left.commit() : done;
}

Status forget_refilled(const RestoreNotes& notes, const Swap& swap) {
  if (swap.compared_ns == 0) return {};
  TextList left(notes.placeholders(swap));
  const Status done = each_text(notes.placeholders(swap), [&](const std::string& entry) {
    if (!entry.starts_with("0 ")) left.add(entry);
    return Status{};
  });
  return done ? left.commit() : done;
}

}  // namespace

bool may_reuse(const Swap& swap, int64_t bytes) {
  const Fd present = open_folder(AT_FDCWD, swap.place);
  const Fd part = present ? open_beneath(present.get(), swap.below) : Fd();
  return !swap.file && bytes >= kLeastReusedTree && part && has_entries(swap.place) &&
         file_system_of(part.get()) == FileSystem::kTested;
}

Status create_placeholders(const RestoreNotes& notes, const Swap& swap) {
  return Placeholders(notes, swap).create();
}

Status place_holders(const RestoreNotes& notes, const Replacement& one,
                     const std::vector<DataTree>& trees) {
  std::set<std::pair<uint64_t, uint64_t>> equal;
  const auto key = [](const std::string& path) {
    return std::pair(stable_hash(path, 1), stable_hash(path, 2));
  };
  const auto note_equal = [&](const std::string& line) {
    // restic prints this character for the bytes of a name that are not UTF-8.
    if (const ResticLine file(line);
        file.kind == "unchanged" && file.path.find("\uFFFD") == std::string::npos)
      equal.insert(key(file.path));
    return Status{};
  };
  std::vector<ReuseChoice> choices;
  for (const Swap& swap : one.swaps) choices.emplace_back(notes, swap);
  const auto consider = [&](const std::string& line) {
    const ResticLine node(line);
    const bool same = equal.contains(key(node.path));
    for (ReuseChoice& choice : choices) choice.consider(node, same && choice.swap.compared_ns != 0);
    return Status{};
  };
  const std::string compared = notes.folder + "/" + kComparedFile;
  const std::string listed = notes.folder + "/" + kListedFile;
  Status done = each_text(compared, note_equal, '\n');
  if (done) done = each_text(listed, consider, '\n');
  unlink(compared.c_str());
  unlink(listed.c_str());

  Room room;
  for (size_t i = 0; i < choices.size() && done; ++i) {
    ReuseChoice& choice = choices[i];
    if (!name_exists(choice.swap.download())) continue;
    // The tree's own figure knows about holes and links.
    int64_t bytes = std::max<int64_t>(0, trees[i].bytes - choice.reused_bytes);
    if (choice.names != 0) bytes = std::min(bytes, choice.other_bytes);
    done = room.add(choice.swap.stage, bytes - choice.reused * kBlockOfName,
                    choice.names != 0 ? choice.names : trees[i].files);
  }
  if (done) done = room.check("the files that differ");
  for (ReuseChoice& choice : choices) {
    if (done) done = choice.list.commit();
    if (done) done = create_placeholders(notes, choice.swap);
  }
  return done;
}

Result<bool> review_stages(const RestoreNotes& notes, const Replacement& one,
                           const StageOrder& order) {
  // restic would write through the links.
  const bool linked = name_exists(notes.linked);
  Status done;
  for (const Swap& swap : one.swaps) {
    if (done && !linked && name_exists(swap.download()))
      done = remove_lost(notes, swap, order.lost);
    if (done && order.filled) done = forget_refilled(notes, swap);
  }
  Room room;
  const auto stale = done ? any_stale(notes, one, room) : fail(done.error());
  if (!stale || !*stale) return stale;
  if (linked) return fail(ErrorCode::kInvalid, "files were changed during the swap. Restore again");
  done = room.check("the files that have changed meanwhile");
  for (const Swap& swap : one.swaps)
    if (done) done = remove_stale(notes, swap);
  return done ? stale : fail(done.error());
}

Status link_stages(const RestoreNotes& notes, const Replacement& one, const RestoreNotes& undone) {
  Room unused;
  const auto stale = any_stale(notes, one, unused);
  if (!stale) return fail(stale.error());
  if (*stale) return fail(ErrorCode::kUnavailable, "files have changed since they were compared");
  for (const Swap& swap : one.swaps) {
    const auto lost = lost_paths(notes, swap);
    if (!lost) return fail(lost.error());
    if (swap.compared_ns == 0 && lost->empty() && !swap.undoes && swap.excluded.empty()) continue;
    Status done = replace_file(notes.linked, {});
    if (done) done = Placeholders(notes, swap).link();
    if (done)
      done = swap.undoes ? rebuild_replaced(swap, undone.shared(swap)) : link_present(swap, *lost);
    if (done && swap.undoes) done = rejoin_links(swap, undone.links(swap));
    if (done && !swap.excluded.empty()) done = link_excluded(swap, notes.excluded(swap));
    if (!done) return fail(done.error().code, swap.item.text() + ": " + done.error().message);
    if (syncfs(open_folder(AT_FDCWD, swap.stage).get()) != 0)
      return errno_fault("sync", swap.stage);
  }
  return {};
}

Status separate_all_kept(const RestoreNotes& notes, const Replacement& one) {
  for (const Swap& swap : one.swaps) {
    if (swap.kept.empty()) continue;
    if (!swap.excluded.empty())
      if (Status removed = unlink_excluded(swap, notes.excluded(swap)); !removed) return removed;
    const auto lost = lost_paths(notes, swap);
    Status done = lost ? Status{} : fail(lost.error());
    if (done) done = separate_kept(swap, *lost, notes.shared(swap), notes.links(swap));
    if (done) done = copy_linked_files(swap.aside);
    if (!done) return done;
    unlink(notes.placeholders(swap).c_str());
  }
  return {};
}

}  // namespace kith::copier
