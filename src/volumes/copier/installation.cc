#include "volumes/copier/installation.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <filesystem>

#include "io/loop.h"
#include "io/standby_marker.h"
#include "volumes/parents.h"
#include "volumes/tree/files.h"

namespace kith::volumes {
namespace {

/// Compose creates such a volume where it is missing. It refuses to start without an external one.
bool made_by_compose(const StorageItem& item, const Copy& copy) {
  return !copy.labels.contains("io.kith.volume.target") &&
         !copy.labels.contains("com.docker.volume.anonymous") &&
         !(item.name.size() == 64 && from_hex(item.name)) &&
         (copy.labels.contains("com.docker.compose.volume") ||
          copy.labels.contains("com.docker.stack.namespace"));
}

}  // namespace

std::string standby_path(const std::string& folder, const StorageItem& item,
                         const std::string& path) {
  if (is_volume(item)) return folder + "/copy-" + item.name;
  const auto [above, name] = split_path(path);
  return above + "/." + name + ".kith-copy";
}

Result<std::string> Places::real_path(const StorageItem& item) const {
  if (is_volume(item)) {
    const bool plain = !item.name.empty() && item.name[0] != '.' &&
                       item.name.find_first_of(std::string("/\0", 2)) == std::string::npos;
    return plain ? Result<std::string>("")
                 : fail(ErrorCode::kInvalid, "a volume has an impossible name");
  }
  std::error_code failed;
  const std::string real = std::filesystem::weakly_canonical(item.name, failed).string();
  if (failed) return fail("cannot examine " + item.name + ": " + failed.message());
  if (real == "/" || (folder_ + "/").starts_with(real + "/"))
    return fail(ErrorCode::kInvalid, item.name +
                                         " holds the system or Docker's own data, which kith does "
                                         "not copy. Name a folder inside it");
  if (Status mounted = check_fstab(real); !mounted) return fail(mounted.error());
  return real;
}

std::string Places::stage(const StorageItem& item, const Copy& copy) const {
  return is_volume(item) ? folder_ + "/stage-" + item.name : standby(item, copy) + "-stage";
}

Status Places::check_unused(const StorageItem& item, const std::string& path) const {
  const auto running = engine_.running();
  if (!running) return fail(running.error());
  for (const Engine::Container& container : *running)
    if (container.mounts(item, path, false))
      return fail(ErrorCode::kUnavailable,
                  "container " + container.name + " uses " + item.text() + " there. Stop it");
  return {};
}

Status Places::check_replaceable(const StorageItem& item, const std::string& path) const {
  if (is_volume(item)) {
    const auto volume = engine_.volume(item.name);
    if (!volume && volume.error().code != ErrorCode::kNotFound) return fail(volume.error());
    const std::string volumes = split_path(folder_).first + "/volumes";
    struct stat theirs {};
    struct stat ours {};
    if (stat(volumes.c_str(), &theirs) == 0 && stat(folder_.c_str(), &ours) == 0 &&
        theirs.st_dev != ours.st_dev)
      return fail(ErrorCode::kInvalid,
                  volumes + " and " + folder_ +
                      " are on different file systems there. Put Docker's whole data-root on one");
    return {};
  }
  const std::string above = split_path(path).first;
  if (identity_of(above + "/").empty())
    return fail(ErrorCode::kInvalid, above + " does not exist there. Create it, or mount its disk");
  if (is_mounted(path))
    return fail(ErrorCode::kInvalid, path +
                                         " is a mount point there, so a copy cannot be renamed "
                                         "into its place. Use a folder inside it");
  return {};
}

KeptCopy Places::new_kept(const StorageItem& item, const std::string& real,
                          const std::string& id) const {
  return {item, id,
          is_volume(item) ? folder_ + "/kept-" + id + "-" + item.name : real + ".kith-kept-" + id,
          read_now().wall};
}

/// An empty volume of that name could be taken for the data.
void Places::drop_volume(const StorageItem& item, const std::string& mountpoint) const {
  if (is_volume(item) && mkdir(mountpoint.c_str(), 0755) == 0) (void)engine_.remove(item.name);
}

std::string Places::marker_path(const StorageItem& item) const {
  return is_volume(item) ? parent_of(folder_) + "/volumes/" + item.name + "/_data"
                         : real_path(item).value_or(item.name);
}

void Places::mark_absence(const StorageItem& item, const Copy& copy,
                          const std::string& holder) const {
  const std::string path = marker_path(item);
  const std::string text = std::string(kStandbyMarker) + "this data was last on " +
                           (holder.empty() ? "another host" : holder) + ", see kith volume ls";
  std::error_code none;
  if (std::filesystem::read_symlink(path, none) == text || has_entries(path)) return;
  if (!remove_standby_marker(path)) {
    if (!identity_of(path).empty() && !check_unused(item, path)) return;
    if (is_volume(item) && !(made_by_compose(item, copy) && engine_.create(item.name, copy.labels)))
      return;
    rmdir(path.c_str());
  }
  if (symlink(text.c_str(), path.c_str()) == 0) (void)sync_folder(parent_of(path));
}

void Places::remove_marker(const StorageItem& item) const {
  if (const std::string path = marker_path(item); remove_standby_marker(path))
    drop_volume(item, path);
}

Status Places::install(const StorageItem& item) {
  Copy copy = *ledger_.find(item);
  const std::string from = locate(item, copy);
  if (from.empty()) return gone(item);
  if (from == copy.path) return {};
  if (Status unused = check_unused(item, copy.path); !unused) return unused;
  if (is_volume(item)) {
    const auto volume = engine_.create(item.name, copy.labels);
    if (!volume) return fail(volume.error());
    copy.path = volume->mountpoint;
    // A sender may have noted an image meanwhile.
    if (Status noted = ledger_.change(
            [&](LedgerState& state) { return state.copies.at(item).path = copy.path, Status{}; });
        !noted)
      return noted;
  }
  if (Status cleared = clear(item, copy, copy.path); !cleared) return cleared;
  remove_standby_marker(copy.path);
  if (!copy.file) return move_folder(from, copy.path);
  rmdir(copy.path.c_str());  // Docker makes a folder for a source that is missing
  if (Status moved = move_folder(from + "/" + kSingleName, copy.path); !moved) return moved;
  rmdir(from.c_str());
  return {};
}

Status Places::withdraw(const StorageItem& item) {
  const Copy copy = *ledger_.find(item);
  const std::string from = locate(item, copy);
  const std::string to = standby(item, copy);
  if (from.empty()) return gone(item);
  if (from == to) return {};
  if (Status unused = check_unused(item, copy.path); !unused) return unused;
  if (Status cleared = copy.file ? begin_standby(item, copy) : clear(item, copy, to); !cleared)
    return cleared;
  if (Status moved = move_folder(from, copy.file ? to + "/" + kSingleName : to); !moved)
    return moved;
  if (const std::array<timespec, 2> never{}; copy.file)
    utimensat(AT_FDCWD, to.c_str(), never.data(), 0);
  drop_volume(item, from);
  return {};
}

Status Places::begin_standby(const StorageItem& item, Copy copy) {
  const std::string path = standby(item, copy);
  // The ledger does not know it, so nobody can say that it is only a copy.
  if (Status cleared = clear(item, copy, path); !cleared) return cleared;
  if (mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) return errno_fault("create", path);
  if (Status synced = sync_folder(split_path(path).first + "/"); !synced) return synced;
  copy.root = identity_of(path);
  copy.above = identity_of(parent_of(path));
  return ledger_.put(item, copy);
}

Status check_installable(const CopyHost& host, const StorageItem& item, const Copy& copy) {
  const std::string found = host.places.locate(item, copy);
  if (found.empty()) return gone(item);
  if (Status same = host.places.check_same_place(item, copy); !same) return same;
  return found == copy.path ? Status{} : host.places.check_unused(item, copy.path);
}

Status rehearse_promotion(const CopyHost& host, const Items& items) {
  for (const StorageItem& item : items)
    if (const auto copy = host.ledger.find(item); copy && copy->role == CopyRole::kStandby)
      if (Status same = host.places.check_same_place(item, *copy); !same)
        return fail(same.error().message);
  return {};
}

}  // namespace kith::volumes
