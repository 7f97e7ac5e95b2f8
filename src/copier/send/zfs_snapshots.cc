#include "copier/send/zfs_snapshots.h"

#include <fcntl.h>
#include <linux/mount.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <ctime>
#include <map>

#include "copier/mounts.h"
#include "copier/places.h"
#include "io/command.h"

namespace kith::copier {
namespace {

/// The rest of a note's name is that of its snapshot. Its text is the dataset's name.
constexpr std::string_view kSnapshotNote = "zfs-";
constexpr std::string_view kSnapshotPrefix = "kith-round-";

Result<std::string> run_zfs(const std::vector<std::string>& words) {
  const auto end = run_command(words);
  if (!end) return fail(end.error());
  if (end->status == 0) return end->output;
  return fail("`" + words[0] + " " + words[1] + "` has failed: " +
              (end->status == kNoSuchProgram ? "it is not installed"
                                             : end->errors.substr(0, end->errors.find('\n'))));
}

/// `settled`: no `zfs snapshot` for that note can still be running.
Status destroy_snapshot(const std::string& note, bool settled) {
  const std::string name = noted_snapshot(note);
  if (name.empty()) return {};
  const std::string dataset = name.substr(0, name.find('@'));
  if (const auto destroyed = run_zfs({"zfs", "destroy", name}); !destroyed) {
    // Only a list of its dataset shows that it does not exist.
    const auto all = run_zfs({"zfs", "list", "-H", "-o", "name", "-t", "snapshot", dataset});
    if (!settled || !all || all->find(name + "\n") != std::string::npos)
      return fail("snapshot " + name + ": " + destroyed.error().message);
  }
  return unlink(note.c_str()) == 0 ? Status{} : errno_fault("remove", note);
}

/// In no folder, so nobody else sees it, and it ends with its last descriptor.
Result<Fd> mount_snapshot(const std::string& name) {
  const Fd context(static_cast<int>(syscall(SYS_fsopen, "zfs", FSOPEN_CLOEXEC)));
  const auto set = [&](unsigned command, const char* key, const char* value) {
    return syscall(SYS_fsconfig, context.get(), command, key, value, 0) == 0;
  };
  if (!context || !set(FSCONFIG_SET_STRING, "source", name.c_str()) ||
      !set(FSCONFIG_SET_FLAG, "ro", nullptr) || !set(FSCONFIG_CMD_CREATE, nullptr, nullptr))
    return errno_fault("mount", name);
  Fd mount(
      static_cast<int>(syscall(SYS_fsmount, context.get(), FSMOUNT_CLOEXEC, MOUNT_ATTR_RDONLY)));
  return mount ? Result<Fd>(std::move(mount)) : errno_fault("mount", name);
}

class ZfsSnapshots final : public Snapshots {
 public:
  explicit ZfsSnapshots(std::string folder) : folder_(std::move(folder)) {}
  ~ZfsSnapshots() override {
    for (auto& [name, dataset] : datasets_) {
      dataset.mount = Fd();
      if (dataset.state == State::kNoted)
        (void)unlink(note_of(dataset).c_str());
      else
        (void)destroy_snapshot(note_of(dataset), dataset.state == State::kTaken);
    }
  }

  Status add(const Source& source) {
    const auto place = source.root.held ? std::nullopt : place_in_file_system(source.root.fd.get());
    if (!place) return fail("its dataset is not mounted on the host");
    paths_[source.how.item] = *place;
    const auto [at, fresh] = datasets_.try_emplace(place->file_system);
    if (!fresh) return {};
    Dataset& dataset = at->second;
    dataset.folder = source.root.fd.get();
    if (Status noted = replace_file(note_of(dataset), at->first); !noted) return noted;
    dataset.lock = open_file(AT_FDCWD, note_of(dataset));
    if (flock(dataset.lock.get(), LOCK_EX) != 0) return errno_fault("lock", note_of(dataset));
    // A snapshot waits until the pool has written all that is dirty. Most of that can come first.
    if (syncfs(dataset.folder) != 0) return errno_fault("sync", at->first);
    const auto synced = run_zfs({"zpool", "sync", at->first.substr(0, at->first.find('/'))});
    return synced ? Status{} : fail(synced.error());
  }

  Status take() override {
    for (auto& [name, dataset] : datasets_) {
      // A snapshot lacks the stores to mapped pages that have not been written back.
      if (syncfs(dataset.folder) != 0) return errno_fault("sync", name);
      const auto taken = run_zfs({"zfs", "snapshot", name + "@" + dataset.snapshot});
      dataset.state = taken ? State::kTaken : State::kInDoubt;
      if (!taken) return fail(taken.error());
    }
    return {};
  }

  Result<Root> open(const Source& source) override {
    const MountPlace& place = paths_.at(source.how.item);
    Dataset& dataset = datasets_.at(place.file_system);
    if (!dataset.mount) {
      auto mounted = mount_snapshot(place.file_system + "@" + dataset.snapshot);
      if (!mounted) return fail(mounted.error());
      dataset.mount = std::move(*mounted);
    }
    Fd top = open_beneath(dataset.mount.get(), place.path);
    struct stat live {};
    struct stat then {};
    // The top folder of a snapshot has an inode number of its own.
    if (fstat(source.root.fd.get(), &live) != 0 || fstat(top.get(), &then) != 0 ||
        (!place.path.empty() && live.st_ino != then.st_ino))
      return fail("its folder is not at /" + place.path + " in " + place.file_system);
    return Root{.fd = std::move(top),
                .only = source.root.only,
                .required = source.root.required,
                .crosses = source.root.crosses,
                .omits = source.root.omits,
                .selection = source.root.selection,
                .real_times = source.root.real_times};
  }

 private:
  enum class State : uint8_t {
    kNoted,
    kInDoubt,  ///< `zfs snapshot` has failed or was killed
    kTaken,
  };
  struct Dataset {
    std::string snapshot = std::string(kSnapshotPrefix) + random_id();
    int folder = -1;  ///< on it; borrowed
    Fd lock = Fd();   ///< of its note
    Fd mount = Fd();
    State state = State::kNoted;
  };

  [[nodiscard]] std::string note_of(const Dataset& dataset) const {
    return folder_ + "/" + std::string(kSnapshotNote) + dataset.snapshot;
  }

  std::string folder_;
  std::map<std::string, Dataset> datasets_;
  std::map<uint8_t, MountPlace> paths_;  ///< by item
};

}  // namespace

Result<std::unique_ptr<Snapshots>> prepare_zfs_snapshots(const std::string& folder,
                                                         Sources sources) {
  (void)destroy_left_snapshots(folder);
  auto out = std::make_unique<ZfsSnapshots>(folder);
  for (const Source& source : sources)
    if (Status added = is_on_zfs(source) ? out->add(source) : Status{}; !added)
      return fail(added.error());
  return out;
}

std::string noted_snapshot(const std::string& path) {
  const std::string name = split_path(path).second;
  const auto dataset = name.starts_with(std::string(kSnapshotNote) + std::string(kSnapshotPrefix))
                           ? read_file(path)
                           : fail("it is no note");
  return dataset ? *dataset + "@" + name.substr(kSnapshotNote.size()) : "";
}

Status destroy_left_snapshots(const std::string& folder) {
  // The command of a copier that has died may outlast it.
  constexpr int64_t kSettlesSeconds = 2 * kMaxCommandTime.count();
  const Fd notes = open_folder(AT_FDCWD, folder);
  Status done;
  (void)each_name(notes.get(), [&](std::string_view name) {
    if (!name.starts_with(kSnapshotNote)) return Status{};
    const Fd note = open_file(notes.get(), std::string(name));
    if (struct stat info{};
        fstat(note.get(), &info) == 0 && flock(note.get(), LOCK_EX | LOCK_NB) == 0)
      if (Status destroyed =
              destroy_snapshot(folder + "/" + std::string(name),
                               std::abs(std::time(nullptr) - info.st_mtime) > kSettlesSeconds);
          !destroyed)
        done = destroyed;
    return Status{};
  });
  return done;
}

}  // namespace kith::copier
