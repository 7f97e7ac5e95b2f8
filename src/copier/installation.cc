#include "copier/installation.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>

#include "base/shell_word.h"
#include "copier/parents.h"
#include "copier/tree/file_moves.h"
#include "copier/tree/files.h"
#include "io/loop.h"
#include "io/standby_marker.h"
#include "state/data_jobs.h"
#include "state/host_paths.h"
#include "state/in_place.h"

namespace kith::copier {
namespace {

constexpr const char* kKeptSuffix = ".kith-kept-";

/// Compose creates such a volume where it is missing. It refuses to start without an external one.
bool made_by_compose(const StorageItem& item, const Copy& copy) {
  return !copy.labels.contains("io.kith.volume.target") &&
         !copy.labels.contains("com.docker.volume.anonymous") &&
         !(item.name.size() == 64 && from_hex(item.name)) &&
         (copy.labels.contains("com.docker.compose.volume") ||
          copy.labels.contains("com.docker.stack.namespace"));
}

/// A copy has its primary's modes, and lacks the protection of the primary's parent folders.
std::string shelter_of(const std::string& path) {
  const auto [above, name] = split_path(path);
  return above + "/" + std::string(kStandbyFolder) + name;
}

/// Where 0.2.0 and 0.3.0 kept the copy.
std::string unsheltered(const std::string& path) {
  const auto [above, name] = split_path(path);
  return above + "/." + name + ".kith-copy";
}

Status make_shelter(const StorageItem& item, const std::string& path) {
  if (is_volume(item)) return {};
  const std::string shelter = shelter_of(beside_path(item, path));
  const bool made = mkdir(shelter.c_str(), 0700) == 0;
  const Fd folder = made || errno == EEXIST ? open_folder(AT_FDCWD, shelter) : Fd();
  struct stat info {};
  if (!folder || fstat(folder.get(), &info) != 0) return errno_fault("create", shelter);
  if (made) return sync_folder(parent_of(shelter));
  // A recursive chown or chmod of the project reaches it too.
  if ((info.st_uid != geteuid() && fchown(folder.get(), geteuid(), getegid()) != 0) ||
      ((info.st_mode & ACCESSPERMS) != S_IRWXU && fchmod(folder.get(), S_IRWXU) != 0))
    return errno_fault("keep other users out of", shelter);
  return {};
}

bool is_known_place(const LedgerState& state, const StorageItem& item, const std::string& path) {
  return (state.copies.contains(item) && state.copies.at(item).path == path) ||
         std::ranges::any_of(state.kept, [&](const KeptCopy& kept) {
           return kept.item == item && (kept.path == path + kKeptSuffix + kept.id ||
                                        parent_of(kept.path) == shelter_of(path));
         });
}

/// `folder`: as in Places.
Status check_renamable(const std::string& folder, const StorageItem& item,
                       const std::string& path) {
  if (is_volume(item)) {
    const std::string volumes = split_path(folder).first + "/volumes";
    struct stat theirs {};
    struct stat ours {};
    if (stat(volumes.c_str(), &theirs) == 0 && stat(folder.c_str(), &ours) == 0 &&
        theirs.st_dev != ours.st_dev)
      return fail(ErrorCode::kInvalid,
                  volumes + " and " + folder +
                      " are on different file systems there. Put Docker's whole data-root on one");
    return {};
  }
  const std::string above = split_path(beside_path(item, path)).first;
  if (identity_of(above + "/").empty())
    return fail(ErrorCode::kInvalid, above + " does not exist there. Create it, or mount its disk");
  if (!is_rest(item) && !is_standby_marker(path) && is_mounted(path))
    return fail(ErrorCode::kInvalid, path +
                                         " is a mount point there, so a copy cannot be renamed "
                                         "into its place. Use a folder inside it");
  return {};
}

/// What follows `outer` in `inner`, such as `/a/b`. `mounts`: also through a bind mount.
std::optional<std::string> path_below(const std::string& inner, const std::string& outer,
                                      bool mounts) {
  if (path_within(inner, outer)) return inner.substr(outer.size());
  std::error_code missing;
  for (std::string at = inner; mounts && at.size() > 1; at = parent_of(at))
    if (std::filesystem::equivalent(at, outer, missing)) return inner.substr(at.size());
  return std::nullopt;
}

/// `below`: a path in Docker's data folder.
bool in_a_volume(std::string_view below) {
  constexpr std::string_view kVolumes = "/volumes/";
  const size_t end = below.find('/', kVolumes.size());
  return below.starts_with(kVolumes) && end != std::string_view::npos &&
         path_within(below.substr(end), "/_data");
}

}  // namespace

Places::Places(std::string folder, Ledger& ledger, const Engine& engine,
               const std::string& data_dir)
    : folder_(std::move(folder)),
      docker_root_(resolved(parent_of(folder_)).value_or(parent_of(folder_))),
      data_dir_(data_dir.starts_with('/') ? resolved(data_dir).value_or(data_dir) : ""),
      ledger_(ledger),
      engine_(engine) {}

Status Places::check_outside(const StorageItem& item, const std::string& real) const {
  if (is_volume(item) || is_definition(item)) return {};
  // Each round asks this, so a known place costs no system call.
  const bool mounts =
      !ledger_.ask([&](const LedgerState& state) { return is_known_place(state, item, real); });
  const auto check = [&](const std::string& own, const std::string& what) -> Status {
    if (path_below(real, own, mounts))
      return fail(ErrorCode::kInvalid,
                  item.name + " is part of " + what + " " + own +
                      ", which kith does not copy. Exclude it, or move it to another folder");
    if (real == "/" || path_below(own, real, mounts))
      return fail(ErrorCode::kInvalid, item.name + " holds " + what + " " + own +
                                           ", which kith does not copy. Name a folder inside it");
    return {};
  };
  // With userns-remap, Docker keeps its data in the folder `UID.GID` of its data-root.
  const auto [above, name] = split_path(docker_root_);
  const bool remapped = !above.empty() && name.find('.') != std::string::npos &&
                        name.find_first_not_of("0123456789.") == std::string::npos;
  if (!in_a_volume(path_below(real, docker_root_, mounts).value_or("")))
    if (Status outside = check(remapped ? above : docker_root_, "Docker's data-root"); !outside)
      return outside;
  return data_dir_.empty() ? Status{} : check(data_dir_, "kith's data_dir");
}

std::string usual_standby_path(const std::string& folder, const StorageItem& item,
                               const std::string& path) {
  return is_volume(item) ? folder + "/copy-" + item.name
                         : shelter_of(beside_path(item, path)) + "/copy";
}

std::string standby_path(const std::string& folder, const StorageItem& item,
                         const std::string& path) {
  std::string sheltered = usual_standby_path(folder, item, path);
  if (is_volume(item) || is_rest(item)) return sheltered;
  const std::string old = unsheltered(path);
  return identity_of(sheltered).empty() && !identity_of(old).empty() ? old : sheltered;
}

Result<std::string> Places::real_path(const StorageItem& item) const {
  if (is_volume(item)) {
    const bool plain = !item.name.empty() && item.name[0] != '.' &&
                       item.name.find_first_of(std::string("/\0", 2)) == std::string::npos;
    return plain ? Result<std::string>("")
                 : fail(ErrorCode::kInvalid, "a volume has an impossible name");
  }
  const std::string name = on_disk(item.name);
  auto found = resolved(name);
  // The place of a known copy stays good when its owners change, as they do with each role.
  if (found && *found != name &&
      !ledger_.ask([&](const LedgerState& state) { return is_known_place(state, item, *found); }))
    found = trusted_path(name);
  if (!found) return found;
  const std::string& real = *found;
  if (Status outside = check_outside(item, real); !outside) return fail(outside.error());
  if (Status mounted = check_fstab(real); !mounted) return fail(mounted.error());
  return real;
}

std::string Places::stage(const StorageItem& item, const Copy& copy) const {
  return is_volume(item) ? folder_ + "/stage-" + item.name
                         : unsheltered(beside_path(item, copy.path)) + "-stage";
}

std::string Places::departed(const StorageItem& item, const Copy& copy) const {
  return is_volume(item) ? folder_ + "/departed-" + item.name
                         : shelter_of(beside_path(item, copy.path)) + "/departed";
}

Result<Root> Places::open(const StorageItem& item, const std::string& path,
                          const Copy& copy) const {
  auto root = open_copy(path, copy);
  if (!root || !is_rest(item)) return root;
  if (rest(item, copy.path).is_moving())
    return fail(ErrorCode::kUnavailable, item.text() + " is being moved there");
  // The standby copy and the kept copies are whole folders.
  if (!is_work_folder(split_path(parent_of(path)).second) &&
      !is_beside_data(split_path(path).second))
    root->selection =
        ledger_.ask([&](const LedgerState& state) { return rest_selection(state, item, path); });
  return root;
}

bool Places::is_used_by(const Engine::Container& container, const StorageItem& item,
                        const std::string& path, bool writable) const {
  return is_rest(item) ? rest(item, path).is_used_by(container, path, writable)
                       : container.mounts(item, path, writable);
}

Status Places::finish_moving(const StorageItem& item) const {
  return is_rest(item) ? rest(item, ledger_.find(item).value_or(Copy{}).path).finish_moving()
                       : Status{};
}

Status check_users(const std::vector<Engine::Container>& running, const StorageItem& item,
                   const std::string& path, Readers readers) {
  for (const Engine::Container& container : running)
    if (container.mounts(item, path, readers == Readers::kStay && container.service.empty()))
      return fail(
          ErrorCode::kUnavailable,
          "container " + container.name + " uses " + item.text() + " there. Stop it" +
              (container.service.empty() ? " with `docker stop " + shell_word(container.name) + "`"
                                         : ""));
  return {};
}

Status check_users(const Places& places, std::vector<Engine::Container> running,
                   const StorageItem& item, const std::string& path, Readers readers) {
  std::erase_if(running, [&](const Engine::Container& container) {
    return !places.is_used_by(container, item, path,
                              readers == Readers::kStay && container.service.empty());
  });
  return check_users(running, item, path, readers);
}

Status Places::check_unused(const StorageItem& item, const std::string& path,
                            Readers readers) const {
  const auto running = engine_.running();
  return running ? check_users(*this, *running, item, path, readers) : fail(running.error());
}

Status Places::check_replaceable(const StorageItem& item, const std::string& path) const {
  if (is_volume(item))
    if (const auto volume = engine_.volume(item.name);
        !volume && volume.error().code != ErrorCode::kNotFound)
      return fail(volume.error());
  return check_renamable(folder_, item, path);
}

KeptCopy Places::new_kept(const StorageItem& item, const std::string& real,
                          const std::string& id) const {
  const std::string beside = beside_path(item, real);
  KeptCopy kept{item, id, beside + kKeptSuffix + id, read_now().wall};
  if (ledger_.find(item).value_or(Copy{}).at_own_path) (void)make_shelter(item, real);
  if (is_volume(item))
    kept.path = folder_ + "/kept-" + id + "-" + item.name;
  else if (open_folder(AT_FDCWD, shelter_of(beside)))
    kept.path = shelter_of(beside) + "/kept-" + id;
  return kept;
}

/// An empty volume of that name could be taken for the data.
void Places::drop_volume(const StorageItem& item, const std::string& mountpoint) const {
  if (is_volume(item) && mkdir(mountpoint.c_str(), 0755) == 0) (void)engine_.remove(item.name);
}

std::string Places::marker_path(const StorageItem& item) const {
  return is_volume(item) ? parent_of(folder_) + "/volumes/" + item.name + "/_data"
                         : beside_path(item, real_path(item).value_or(""));
}

void Places::mark_absence(const StorageItem& item, const Copy& copy,
                          const std::string& holder) const {
  if (is_rest(item)) return;  // its folder stays, and the gate keeps its containers from starting
  const std::string path = marker_path(item);
  const std::string text = std::string(kStandbyMarker) + "this data was last on " +
                           (holder.empty() ? "another host" : holder) + ", see kith volume ls";
  std::error_code none;
  if (std::filesystem::read_symlink(path, none) == text || has_entries(path)) return;
  if (!remove_standby_marker(path)) {
    if (!identity_of(path).empty() && !check_unused(item, path, Readers::kRefuse)) return;
    if (is_volume(item) && !(made_by_compose(item, copy) && engine_.create(item.name, copy.labels)))
      return;
    rmdir(path.c_str());
  }
  if (symlink(text.c_str(), path.c_str()) == 0) (void)sync_folder(parent_of(path));
}

void Places::remove_marker(const StorageItem& item) const {
  std::string path = marker_path(item);
  if (path.empty()) path = resolved(item.name).value_or("");  // 0.4.0 has copied it
  if (remove_standby_marker(path)) drop_volume(item, path);
  if (!is_volume(item) && !path.empty()) rmdir(shelter_of(path).c_str());
}

Status Places::keep_displaced(const StorageItem& item, const std::string& path,
                              const std::string& id) {
  // Its owner could reach it before, and should find it again.
  KeptCopy kept = new_kept(item, path, id);
  if (!is_volume(item)) kept.path = path + kKeptSuffix + kept.id;
  return keep(kept, path);
}

Status Places::vacate(const StorageItem& item) {
  const auto copy = ledger_.find(item);
  if (!copy || copy->role != CopyRole::kStandby || !copy->whole() || is_rest(item) ||
      locate(item, *copy) != standby(item, *copy))
    return fail("kith has no complete standby copy of " + item.text() +
                " there. `kith volume ls` shows its copies");
  if (Status same = check_same_place(item, *copy); !same) return same;
  const std::string path = is_volume(item) ? marker_path(item) : copy->path;
  if (is_standby_marker(path) || !has_entries(path) || holds_only_standbys(path))
    return fail("no other files lie in the place of " + item.text() + " there");
  for (const auto& [other, theirs] : ledger_.state().copies)
    if (other != item && path_within(theirs.path, path))
      return fail(path + " holds the copy of " + other.text() +
                  " there. Move the other files out of it yourself");
  if (Status fits = check_replaceable(item, path); !fits) return fits;
  if (Status unused = check_unused(item, path, Readers::kRefuse); !unused) return unused;
  // With this prefix no agent warns of it, since the user has chosen it.
  if (Status kept = keep_displaced(item, path, std::string(kReplacedCopyPrefix) + random_id());
      !kept)
    return kept;
  drop_volume(item, path);
  return {};
}

Status Places::install(const StorageItem& item) {
  Copy copy = *ledger_.find(item);
  const std::string from = locate(item, copy);
  if (from.empty()) return gone(item);
  if (from == copy.path) return {};
  if (Status unused = check_unused(item, copy.path); !unused) return unused;
  if (is_rest(item)) return rest(item, copy.path).install();
  if (is_volume(item)) {
    const auto volume = engine_.create(item.name, copy.labels);
    if (!volume) return fail(volume.error());
    copy.path = volume->mountpoint;
    // A sender may have noted a capture meanwhile.
    if (Status noted = ledger_.change(
            [&](LedgerState& state) { return state.copies.at(item).path = copy.path, Status{}; });
        !noted)
      return noted;
  }
  if (has_entries(copy.path))
    if (Status cleared = keep_displaced(item, copy.path, random_id()); !cleared) return cleared;
  remove_standby_marker(copy.path);
  if (copy.file) rmdir(copy.path.c_str());  // Docker makes a folder for a source that is missing
  if (Status moved = move_folder(copy.file ? from + "/" + kSingleName : from, copy.path); !moved)
    return moved;
  if (copy.file) rmdir(from.c_str());
  if (!is_volume(item)) rmdir(shelter_of(copy.path).c_str());
  return {};
}

Status Places::withdraw(const StorageItem& item) {
  const Copy copy = *ledger_.find(item);
  const std::string from = locate(item, copy);
  const std::string to = standby(item, copy);
  if (from.empty()) return gone(item);
  if (from == to) return {};
  if (Status unused = check_unused(item, copy.path); !unused) return unused;
  if (Status made = make_shelter(item, copy.path); !made) return made;
  if (Status cleared = copy.file ? begin_standby(item, copy) : clear(item, copy, to); !cleared)
    return cleared;
  if (is_rest(item)) {
    const auto made = private_folder(to);
    const Status synced = made ? sync_folder(parent_of(to)) : fail(made.error());
    return synced ? rest(item, copy.path).withdraw() : synced;
  }
  if (Status moved = move_folder(from, copy.file ? to + "/" + kSingleName : to); !moved)
    return moved;
  if (const std::array<timespec, 2> never{}; copy.file)
    utimensat(AT_FDCWD, to.c_str(), never.data(), 0);
  drop_volume(item, from);
  return {};
}

Status Places::begin_standby(const StorageItem& item, Copy copy) {
  const std::string path = standby(item, copy);
  if (Status made = make_shelter(item, copy.path); !made) return made;
  // The ledger does not know it, so nobody can say that it is only a copy.
  if (Status cleared = clear(item, copy, path); !cleared) return cleared;
  if (mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) return errno_fault("create", path);
  if (Status synced = sync_folder(split_path(path).first + "/"); !synced) return synced;
  copy.root = identity_of(path);
  copy.above = identity_of(above(item, copy.path));
  return ledger_.put(item, copy);
}

Status Places::make_private(const StorageItem& item) const {
  const auto copy = ledger_.find(item);
  if (is_volume(item) || !copy || copy->role != CopyRole::kStandby) return {};
  const std::string found = locate(item, *copy);
  if (found != standby(item, *copy)) return {};
  if (Status made = make_shelter(item, copy->path); !made) return made;
  return found == unsheltered(copy->path) ? move_folder(found, shelter_of(copy->path) + "/copy")
                                          : Status{};
}

Status Places::absorb(const StorageItem& inner, const StorageItem& outer) {
  const Copy copy = *ledger_.find(inner);
  const std::string top = ledger_.find(outer)->path;
  if (const std::string from = standby(inner, copy); locate(inner, copy) == from) {
    KeptCopy kept = new_kept(outer, top, random_id());
    kept.item = inner;
    if (Status moved = has_entries(from) ? keep(kept, from) : remove_tree(from); !moved)
      return moved;
  }
  remove_marker(inner);
  for (std::string at = parent_of(copy.path); at != top && rmdir(at.c_str()) == 0;)
    at = parent_of(at);
  return ledger_.forget(inner);
}

Status check_destination(const Places& places, const StorageItem& item, const Copy& copy) {
  if (Status same = places.check_same_place(item, copy); !same) return same;
  // Not kInvalid: the copy is good, and must not be passed over.
  if (Status fits = check_renamable(places.folder(), item, copy.path); !fits)
    return fail(fits.error().message);
  for (const std::string& folder : {places.folder(), places.above(item, copy.path)})
    if (access(folder.c_str(), W_OK) != 0)
      return fail(errno_fault("write to", folder).value().message);
  return is_rest(item) ? places.rest(item, copy.path).check_installable() : Status{};
}

Status check_installable(const CopyHost& host, const StorageItem& item, const Copy& copy) {
  const std::string found = host.places.locate(item, copy);
  if (found.empty()) return gone(item);
  if (found == copy.path) return host.places.check_same_place(item, copy);
  if (Status fits = check_destination(host.places, item, copy); !fits) return fits;
  return host.places.check_unused(item, copy.path);
}

void forget_overlapping(Copies& all, const Copies& chosen) {
  std::erase_if(all, [&](const auto& old) {
    const auto overlaps = [&](const auto& one) {
      return path_within(old.first.name, one.first.name) ||
             path_within(one.first.name, old.first.name);
    };
    return old.second.role != CopyRole::kStandby && !chosen.contains(old.first) &&
           std::ranges::any_of(chosen, overlaps);
  });
}

}  // namespace kith::copier
