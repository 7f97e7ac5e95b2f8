#include "copier/archive.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "base/listed.h"
#include "base/size_text.h"
#include "copier/checkpoint/local_capture.h"
#include "copier/kept.h"
#include "copier/kept_tree.h"
#include "copier/long_paths.h"
#include "copier/places.h"
#include "copier/receive/round_log.h"
#include "copier/receive/standby.h"
#include "copier/tree/file_moves.h"

namespace kith::copier {
namespace {

constexpr std::string_view kScratchPrefix = ".kith-scratch-";

/// A folder for one command, beside where its content is to go. The next command removes one that a
/// killed command has left.
class WorkFolder {
 public:
  explicit WorkFolder(const std::string& above) : above_(above), path_(new_path()) {
    if (const auto folder = open_root(above + "/"))
      (void)each_name(folder->get(), [&](const char* name) {
        const Fd old = std::string_view(name).starts_with(kScratchPrefix)
                           ? open_folder(folder->get(), name)
                           : Fd();
        return old && flock(old.get(), LOCK_EX | LOCK_NB) == 0 ? remove_tree(folder->get(), name)
                                                               : Status{};
      });
  }
  ~WorkFolder() { (void)remove_tree(path_); }
  WorkFolder(const WorkFolder&) = delete;
  WorkFolder& operator=(const WorkFolder&) = delete;

  /// The tree lies inside a private folder, because it gets the owner and mode of its source.
  Status create() {
    // Until the folder is locked, another command can take it for abandoned and remove it.
    while (mkdir(path_.c_str(), 0700) == 0) {
      lock_ = open_folder(AT_FDCWD, path_);
      if (lock_ && flock(lock_.get(), LOCK_EX) == 0 && mkdir(tree().c_str(), 0755) == 0) return {};
      if (errno != ENOENT) break;
      path_ = new_path();
    }
    return errno_fault("create", path_);
  }
  [[nodiscard]] std::string tree() const { return path_ + "/tree"; }

 private:
  [[nodiscard]] std::string new_path() const {
    return above_ + "/" + std::string(kScratchPrefix) + random_id();
  }

  std::string above_;
  std::string path_;
  Fd lock_;
};

/// `feed` runs while tar does.
Status run_tar(const char* verb, const std::string& folder, int fd, int as,
               const std::function<Status()>& feed = {}) {
  std::vector<std::string> words = {"tar",
                                    verb,
                                    "--file=-",
                                    "--directory=" + folder,
                                    "--numeric-owner",
                                    "--xattrs",
                                    "--xattrs-include=*",
                                    "--xattrs-exclude=security.selinux"};
  if (as == STDOUT_FILENO)
    words.insert(
        words.end(),
        {"--format=posix", "--pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime",
         "--sparse", "--sort=name", "."});
  std::vector<char*> argv;
  argv.reserve(words.size() + 1);
  for (std::string& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  unsetenv("TAR_OPTIONS");
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, fd, as);
  pid_t child = 0;
  errno = posix_spawnp(&child, "tar", &files, nullptr, argv.data(), environ);
  posix_spawn_file_actions_destroy(&files);
  if (errno != 0) return fail("cannot run tar. Install GNU tar");
  const Status fed = feed ? feed() : Status{};
  int status = 0;
  while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  const bool over_limit = !fed && fed.error().code == ErrorCode::kTooLarge;
  return status == 0 || over_limit
             ? fed
             : fail("tar has failed. kith needs GNU tar, and an uncompressed stream");
}

/// tar takes a stream that is cut off between two files for a whole one.
Status pass_on_whole(int in, Fd out, LongPaths& paths) {
  Bytes buffer(kMaxOpData);
  for (ssize_t got = 0; (got = read(in, buffer.data(), buffer.size())) != 0;) {
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return errno_fault("read", "standard input");
    const auto piece = paths.shorten({buffer.data(), static_cast<size_t>(got)});
    if (!piece) return fail(piece.error());
    ByteView rest = as_bytes(*piece);
    // tar stops reading at the end marker, and its exit status tells of any other end.
    for (ssize_t put = 0; !rest.empty() && (put = write(out.get(), rest.data(), rest.size())) > 0;)
      rest = rest.subspan(static_cast<size_t>(put));
  }
  return paths.reached_end() ? Status{} : fail("the tar stream is cut off before its end");
}

/// This host's Docker and copies, without a copier.
struct Site {
  Site(const std::string& socket, const std::string& folder, LedgerState state,
       const std::string& name)
      : engine(socket),
        ledger(folder, std::move(state), {}),
        places(folder, ledger, engine),
        item{name.starts_with('/') ? StorageItem::Kind::kPath : StorageItem::Kind::kVolume, name} {}
  Engine engine;
  Ledger ledger;
  Places places;
  StorageItem item;
};

Result<std::unique_ptr<Site>> open_site(const std::string& socket, const std::string& name) {
  if (geteuid() != 0) return fail("this reads and writes Docker's data folder. Run it as root");
  const auto root = Engine(socket).root_dir();
  if (!root) return fail(root.error());
  const std::string folder = copies_folder(*root);
  if (mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) return errno_fault("create", folder);
  auto state = Ledger::read(folder);
  if (!state) return fail(state.error());
  Database::spill_to(folder);
  return std::make_unique<Site>(socket, folder, std::move(*state), name);
}

std::optional<KeptCopy> kept_named(const LedgerState& state, const std::string& name) {
  const auto at = std::ranges::find(state.kept, name, &KeptCopy::name);
  return at == state.kept.end() ? std::nullopt : std::optional(*at);
}

Result<std::string> path_of(const Site& site) {
  if (const auto kept = kept_named(site.ledger.state(), site.item.name)) return kept->path;
  if (const auto copy = site.ledger.find(site.item); copy && copy->role == CopyRole::kStandby)
    return site.places.locate(site.item, *copy);
  if (site.item.kind == StorageItem::Kind::kPath) return site.places.real_path(site.item);
  const auto volume = site.engine.volume(site.item.name);
  return volume ? Result<std::string>(volume->mountpoint) : fail(volume.error());
}

/// Locks it. From then on its files stay as they are. Gives the captures that they may be, since
/// the ledger's file lacks the rounds in the log.
Result<std::vector<Copy>> hold_standby(const Site& site, int root) {
  if (Status alone = lock_standby(root); !alone) return fail(alone.error());
  std::vector<Copy> captures;
  for (const auto& record : RoundLog(site.places.folder()).load())
    for (size_t i = 0; i < record->commit.items.size(); ++i)
      if (record->commit.items[i] == site.item) captures.push_back(record->commit.copies[i]);
  const auto state = Ledger::read(site.places.folder());
  if (!state) return fail(state.error());
  const auto own = state->copies.find(site.item);
  if (own == state->copies.end() || !own->second.whole())
    return fail("this host's copy is not complete. Export it on its primary");
  std::erase_if(captures,
                [&](const Copy& one) { return !own->second.lineage.ancestor_of(one.lineage); });
  captures.push_back(own->second);
  return captures;
}

Status stage(const Site& site, const Freezer& freezer, const std::string& path,
             const std::string& into) {
  const auto own = site.ledger.find(site.item);
  auto from = site.places.open(site.item, path, own.value_or(Copy{}));
  const auto to = open_root(into);
  if (!from || !to) return fail(from ? to.error() : from.error());
  const auto check_exact = [&, top = open_folder(from->fd.get(), ".")] {
    if (file_system_of(top.get()) == FileSystem::kTested) return Status{};
    const auto running = site.engine.running();
    const auto writes = [&](const auto& one) { return one.mounts(site.item, path, true); };
    return check_file_system(top.get(), path, !running || std::ranges::any_of(*running, writes));
  };
  if (Status exact = check_exact(); !exact) return exact;
  const bool standby = own && own->role == CopyRole::kStandby && !own->at_own_path;
  const auto captures = standby ? hold_standby(site, from->fd.get()) : std::vector<Copy>{};
  if (!captures) return fail(captures.error());
  const auto all = measure(*from);
  if (!all) return fail(all.error());
  if (const int64_t room = usable_bytes(to->get()); all->allocated > room)
    return fail("an export needs room for a temporary copy of " + size_text(all->allocated) +
                ", and " + site.places.folder() + " has " + size_text(room) +
                " to spare. Free some space");
  Manifest manifest(standby ? captures->back().lineage.seed : random_number());
  Session session;
  std::vector<LocalTree> trees;
  trees.push_back({site.item, path, std::move(*from), to->get(), manifest});
  if (const auto taken = take_local_capture({site.engine, freezer, site.places.folder(), session},
                                            std::move(trees));
      !taken)
    return fail(taken.error());
  if (Status exact = check_exact(); !exact) return exact;
  if (standby && std::ranges::count(*captures, manifest.digest(), &Copy::digest) == 0)
    return fail(
        "this host's copy is between two rounds, or damaged. Try again, or export it on its "
        "primary. `kith volume export " +
        path + "` exports its files unchecked");
  return {};
}

/// Gives the files of its old tree that this host no longer has.
Result<KeptCopy> stage_kept(const Site& site, const Freezer& freezer, const std::string& path,
                            const std::string& into) {
  // This holds up a rewind, which may also have come just before.
  const auto folder = open_root(path);
  if (Status alone = folder ? lock_standby(folder->get()) : Status{}; !alone)
    return fail(alone.error());
  const auto state = Ledger::read(site.places.folder());
  const auto to = open_root(into);
  if (!state || !to) return fail(state ? to.error() : state.error());
  const auto kept = kept_named(*state, site.item.name);
  if (!kept || kept->form != KeptCopy::Form::kDifferences ||
      (is_damaged(*kept) && access(list_path(site.places, *kept).c_str(), F_OK) != 0)) {
    if (Status staged = stage(site, freezer, path, into); !staged) return fail(staged.error());
    return KeptCopy{};
  }
  std::vector<std::string> sources = sources_of(site.places, *state, *kept);
  // If the owner has renamed the folder since, the files that it shared have another item's name.
  for (const auto& [item, copy] : state->copies)
    if (item != kept->item) sources.push_back(site.places.locate(item, copy));
  for (const KeptCopy& other : state->kept)
    if (other.item != kept->item) sources.push_back(other.path);
  return rebuild_kept(site.places, *kept, sources, to->get());
}

bool is_single_file(const std::string& tree) {
  const auto top = open_root(tree);
  struct stat info {};
  return top && fstat(top->get(), &info) == 0 && info.st_mtim.tv_sec == 0 &&
         open_file_beneath(top->get(), kSingleName) &&
         each_name(top->get(), [](std::string_view name) {
           return name == kSingleName ? Status{} : fail("another name");
         });
}

Status extract(int in, const WorkFolder& scratch) {
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) return errno_fault("create", "a pipe");
  Fd to_read(ends[0]);
  Fd to_write(ends[1]);
  LongPaths paths;
  const auto feed = [&] {
    to_read = Fd();
    return pass_on_whole(in, std::move(to_write), paths);
  };
  if (Status read = run_tar("--extract", scratch.tree(), ends[0], STDIN_FILENO, feed); !read)
    return read;
  const auto tree = open_root(scratch.tree());
  if (!tree) return fail(tree.error());
  if (Status placed = paths.put_in_place(tree->get()); !placed) return placed;
  if (syncfs(tree->get()) != 0) return errno_fault("sync", scratch.tree());
  return {};
}

}  // namespace

Status export_tree(const std::string& agent_socket, const std::string& name, int out) {
  const Freezer freezer(split_path(agent_socket).first);
  const auto site = open_site(agent_socket, name);
  const auto path = site ? path_of(**site) : fail(site.error());
  if (!path) return fail(path.error());
  WorkFolder scratch((*site)->places.folder());
  if (Status made = scratch.create(); !made) return made;
  Result<KeptCopy> missing;
  if (kept_named((*site)->ledger.state(), name))
    missing = stage_kept(**site, freezer, *path, scratch.tree());
  else if (Status staged = stage(**site, freezer, *path, scratch.tree()); !staged)
    return staged;
  if (!missing) return fail(missing.error());
  if (Status written = run_tar("--create", scratch.tree(), out, STDOUT_FILENO);
      !written || missing->files == 0)
    return written;
  return fail("the export is partial. This host no longer has the old versions of " +
              std::to_string(missing->files) + " of its files, such as " + listed(missing->names));
}

Result<Repairs> repair_tree(const std::string& agent_socket, const std::string& name, int in) {
  const auto site = open_site(agent_socket, name);
  if (!site) return fail(site.error());
  if (const auto own = (*site)->ledger.find((*site)->item); own && own->role != CopyRole::kPrimary)
    return fail("this host does not have the primary copy of " + name +
                ". `kith volume ls` shows which does");
  const auto path = path_of(**site);
  const auto root = path ? open_tree(*path) : fail(path.error());
  if (!root) return fail(root.error());
  WorkFolder scratch((*site)->places.folder());
  if (Status made = scratch.create(); !made) return fail(made.error());
  if (Status read = extract(in, scratch); !read) return fail(read.error());
  const auto good = open_tree(scratch.tree());
  return good ? repair_files(*good, *root) : fail(good.error());
}

Status import_tree(const std::string& agent_socket, const std::string& name, int in) {
  const auto opened = open_site(agent_socket, name);
  if (!opened) return fail(opened.error());
  const Site& site = **opened;
  const bool folder = site.item.kind == StorageItem::Kind::kPath;
  const auto real = site.places.real_path(site.item);
  if (!real) return fail(real.error());
  const auto check_free = [&]() -> Status {
    const auto volume = folder ? fail(ErrorCode::kNotFound, "") : site.engine.volume(name);
    const std::string path = volume ? volume->mountpoint : *real;
    if (!path.empty() && has_entries(path))
      return fail(site.item.text() +
                  " has data on this host. Import under another name, or delete that data first");
    if (Status fits = site.places.check_replaceable(site.item, path); !fits) return fits;
    return site.places.check_unused(site.item, path, Readers::kRefuse);
  };
  if (Status free = check_free(); !free) return free;
  WorkFolder scratch(folder ? split_path(*real).first : site.places.folder());
  if (Status made = scratch.create(); !made) return made;
  if (Status read = extract(in, scratch); !read) return read;
  if (Status free = check_free(); !free) return free;
  site.places.remove_marker(site.item);
  if (folder && is_single_file(scratch.tree())) {
    rmdir(real->c_str());  // Docker makes a folder for a source that is missing
    return move_folder(scratch.tree() + "/" + kSingleName, *real);
  }
  if (folder) return move_folder(scratch.tree(), *real);
  const auto volume = site.engine.create(name, {});
  return volume ? move_folder(scratch.tree(), volume->mountpoint) : fail(volume.error());
}

}  // namespace kith::copier
