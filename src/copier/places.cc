#include "copier/places.h"

#include <fcntl.h>
#include <sodium.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>

#include "copier/parents.h"
#include "copier/tree/files.h"
#include "io/loop.h"
#include "io/standby_marker.h"
#include "state/damaged_copy.h"
#include "state/data_jobs.h"
#include "state/deleted_copy.h"

namespace kith::copier {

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

bool lacks_its_disk(const StorageItem& item, const Copy& copy) {
  return !is_volume(item) && copy.role != CopyRole::kStandby && copy.mount.size() > 1 &&
         !is_mounted(copy.mount);
}

Result<Root> open_copy(const std::string& path, const Copy& copy) {
  auto root = open_tree(path);
  if (root && copy.file && root->only.empty()) root->only = kSingleName;
  return root;
}

std::string Places::locate(const StorageItem& item, const Copy& copy) const {
  if (is_rest(item) && !copy.root.empty() && identity_of(standby(item, copy)) == copy.root)
    return standby(item, copy);
  // Its owner may replace it, or change a link to it. An empty folder may be a bare mount point.
  if (copy.at_own_path && (copy.disk.empty() ? identity_of(parent_of(copy.path)) == copy.above
                                             : identity_of(copy.mount) == copy.disk)) {
    std::string real = real_path(item).value_or("");
    if (struct stat info{};
        lstat(real.c_str(), &info) == 0 &&
        (copy.file ? S_ISREG(info.st_mode) : S_ISDIR(info.st_mode) && has_entries(real)))
      return real;
  }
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
  if (is_volume(item) || *real == copy.path || (copy.at_own_path && *real == locate(item, copy)))
    return {};
  return fail(ErrorCode::kInvalid,
              item.name + " now leads to " + *real + " there, but its copy is of " + copy.path +
                  ". Change that link back" +
                  (copy.role == CopyRole::kStandby
                       ? ", or delete that copy so that it is made again. `kith volume ls` lists it"
                       : ""));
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

Status Places::set_aside(const StorageItem& item, Why why, uint64_t refused) {
  const Copy own = *ledger_.find(item);
  if (const std::string found = locate(item, own);
      found != standby(item, own) && (own.at_own_path || !check_outside(item, own.path)))
    return ledger_.forget(item);
  if ((own.file || is_rest(item)) && !locate(item, own).empty())
    if (Status moved = withdraw(item); !moved) return moved;
  const Copy copy = *ledger_.find(item);
  if (const std::string from = locate(item, copy); !from.empty() && has_entries(from)) {
    if (from == copy.path)
      if (Status unused = check_unused(item, copy.path); !unused) return unused;
    const std::string_view prefix = why == Why::kDiverged   ? ""
                                    : why == Why::kReplaced ? kReplacedCopyPrefix
                                    : why == Why::kDeleted  ? kDeletedCopyPrefix
                                                            : kDamagedCopyPrefix;
    KeptCopy kept = new_kept(item, copy.path, std::string(prefix) + random_id());
    kept.diverged = true;
    kept.refused = refused;
    if (copy.whole() && why != Why::kReplaced && why != Why::kDeleted)
      kept.seed = copy.lineage.seed;
    if (why != Why::kDamaged) kept.branch = copy.lineage.branch();
    if (Status moved = keep(kept, from); !moved) return moved;
    if (from == copy.path) drop_volume(item, from);
  }
  return ledger_.forget(item);
}

Status Places::discard_all(const std::vector<StorageItem>& items) {
  Copies standbys;
  for (const StorageItem& item : items) {
    const std::optional<Copy> copy = ledger_.find(item);
    if (copy) (void)remove_tree(departed(item, *copy));
    if (copy && copy->at_own_path) (void)remove_tree(stage(item, *copy));
    if (copy && copy->role == CopyRole::kStandby && locate(item, *copy) == standby(item, *copy))
      standbys.emplace(item, *copy);
  }
  Status done = ledger_.change([&](LedgerState& state) {
    for (auto& [item, copy] : state.copies)
      if (standbys.contains(item)) copy.round = 0;
    return Status{};
  });
  if (!done) return done;
  std::erase_if(standbys, [&](const auto& one) {
    Status removed = remove_tree(stage(one.first, one.second));
    if (removed) removed = remove_tree(standby(one.first, one.second));
    if (!removed) done = removed;
    return removed.has_value();
  });
  const Status forgotten = ledger_.change([&](LedgerState& state) {
    for (const StorageItem& item : items)
      if (!standbys.contains(item)) state.copies.erase(item);
    return Status{};
  });
  return done ? forgotten : done;
}

}  // namespace kith::copier
