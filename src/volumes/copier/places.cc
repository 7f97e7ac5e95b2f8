#include "volumes/copier/places.h"

#include <fcntl.h>
#include <sodium.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>

#include "io/loop.h"
#include "io/standby_marker.h"
#include "state/damaged_copy.h"
#include "state/data_jobs.h"
#include "volumes/parents.h"
#include "volumes/tree/files.h"

namespace kith::volumes {
namespace {

bool is_volume(const StorageItem& item) {
  return item.kind == StorageItem::Kind::kVolume;
}

/// Compose creates such a volume where it is missing. It refuses to start without an external one.
bool made_by_compose(const StorageItem& item, const Copy& copy) {
  return !copy.labels.contains("io.kith.volume.target") &&
         !copy.labels.contains("com.docker.volume.anonymous") &&
         !(item.name.size() == 64 && from_hex(item.name)) &&
         (copy.labels.contains("com.docker.compose.volume") ||
          copy.labels.contains("com.docker.stack.namespace"));
}

}  // namespace

uint64_t random_number() {
  uint64_t value = 0;
  randombytes_buf(&value, sizeof value);
  return value | 1U;
}

std::string random_id() {
  std::array<uint8_t, 4> bytes{};
  randombytes_buf(bytes.data(), bytes.size());
  return to_hex(bytes);
}

std::string standby_path(const std::string& folder, const StorageItem& item,
                         const std::string& path) {
  if (is_volume(item)) return folder + "/copy-" + item.name;
  const auto [above, name] = split_path(path);
  return above + "/." + name + ".kith-copy";
}

tl::unexpected<Error> gone(const StorageItem& item) {
  return fail(ErrorCode::kInvalid,
              item.text() + " was removed or replaced there, or its disk is not mounted");
}

Status check_mounted(const StorageItem& item, const std::string& path,
                     const std::string& unmounted) {
  if (unmounted.empty() || has_entries(path)) return {};
  return fail(ErrorCode::kInvalid, item.text() + " was on the disk at " + unmounted +
                                       ", which is not mounted. Mount it, or put a file in that "
                                       "folder to use it without the disk");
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

Result<Root> open_copy(const std::string& path, const Copy& copy) {
  auto root = open_tree(path);
  if (root && copy.file && root->only.empty()) root->only = kSingleName;
  return root;
}

std::string Places::stage(const StorageItem& item, const Copy& copy) const {
  return is_volume(item) ? folder_ + "/stage-" + item.name : standby(item, copy) + "-stage";
}

std::string Places::locate(const StorageItem& item, const Copy& copy) const {
  if (copy.file) {
    std::string folder = standby(item, copy);
    const bool is_standby = copy.role == CopyRole::kStandby;
    if (identity_of(folder) == copy.root && (is_standby || has_entries(folder))) return folder;
    // Editors replace a file, so its folder identifies it.
    std::error_code unknown;
    return !is_standby && identity_of(parent_of(copy.path)) == copy.above &&
                   std::filesystem::is_regular_file(copy.path, unknown)
               ? copy.path
               : "";
  }
  for (const std::string& path : {copy.path, standby(item, copy)})
    if (!copy.root.empty() && identity_of(path) == copy.root) return path;
  return {};
}

Status Places::check_same_place(const StorageItem& item, const Copy& copy) const {
  const auto real = real_path(item);
  if (!real) return fail(real.error());
  if (is_volume(item) || *real == copy.path) return {};
  return fail(
      ErrorCode::kInvalid,
      item.name + " now leads to " + *real + " there, but its copy is of " + copy.path +
          (copy.role == CopyRole::kStandby
               ? ". Delete that copy with `kith volume rm --force --node`, and it is made again"
               : ". Change that back, or restart the service and run `kith move --no-copy`, which "
                 "starts it on what the new folder has"));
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

Status Places::clear(const StorageItem& item, const Copy& copy, const std::string& path) {
  return has_entries(path) ? keep(new_kept(item, copy.path, random_id()), path) : Status{};
}

Status Places::keep(KeptCopy kept, const std::string& from) {
  if (const auto size = measure(from)) kept.bytes = size->allocated;
  if (Status noted =
          ledger_.change([&](LedgerState& state) { return state.kept.push_back(kept), Status{}; });
      !noted)
    return noted;
  const Status moved = move_folder(from, kept.path);
  if (!moved && !std::filesystem::exists(kept.path))
    (void)ledger_.change(
        [&](LedgerState& state) { return std::erase(state.kept, kept), Status{}; });
  return moved;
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

Status Places::set_aside(const StorageItem& item, Why why) {
  if (const Copy own = *ledger_.find(item); own.file && !locate(item, own).empty())
    if (Status moved = withdraw(item); !moved) return moved;
  const Copy copy = *ledger_.find(item);
  if (const std::string from = locate(item, copy); !from.empty() && has_entries(from)) {
    if (from == copy.path)
      if (Status unused = check_unused(item, copy.path); !unused) return unused;
    const std::string_view prefix = why == Why::kDiverged   ? ""
                                    : why == Why::kReplaced ? kReplacedCopyPrefix
                                                            : kDamagedCopyPrefix;
    KeptCopy kept = new_kept(item, copy.path, std::string(prefix) + random_id());
    kept.diverged = true;
    if (copy.whole() && why != Why::kReplaced) kept.seed = copy.lineage.seed;
    if (why != Why::kDamaged) kept.branch = copy.lineage.branch();
    if (Status moved = keep(kept, from); !moved) return moved;
    if (from == copy.path) drop_volume(item, from);
  }
  return ledger_.forget(item);
}

Status Places::discard(const StorageItem& item) {
  std::optional<Copy> copy = ledger_.find(item);
  if (copy && copy->role == CopyRole::kStandby && locate(item, *copy) == standby(item, *copy)) {
    copy->round = 0;
    if (Status noted = ledger_.put(item, *copy); !noted) return noted;
    if (Status removed = remove_tree(stage(item, *copy)); !removed) return removed;
    if (Status removed = remove_tree(standby(item, *copy)); !removed) return removed;
  }
  return ledger_.forget(item);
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

}  // namespace kith::volumes
