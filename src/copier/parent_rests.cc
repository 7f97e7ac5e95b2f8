#include "copier/parent_rests.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>

#include "base/escape.h"
#include "base/shell_word.h"
#include "copier/access.h"
#include "copier/parents.h"
#include "copier/places.h"
#include "copier/tree/file_moves.h"
#include "copier/tree/metadata.h"
#include "io/http.h"
#include "io/loop.h"
#include "io/standby_marker.h"
#include "state/host_paths.h"

namespace kith::copier {
namespace {

using RestMoving = RestRecord::Moving;

/// Whether the copy of a rest is in its parent folder, at least in part.
bool lies_in_parent(const LedgerState& state, const StorageItem& rest) {
  const auto copy = state.copies.find(rest);
  return copy != state.copies.end() &&
         (copy->second.role != CopyRole::kStandby || copy->second.at_own_path ||
          state.rests.at(rest).moving != RestMoving::kNo);
}

/// The other rests that have names in `top`.
std::vector<StorageItem> rests_beside(const LedgerState& state, const StorageItem& rest,
                                      const std::string& top) {
  std::vector<StorageItem> out;
  for (const auto& [item, record] : state.rests)
    if (item != rest && record.ordered && lies_in_parent(state, item))
      if (const std::string& theirs = state.copies.at(item).path;
          path_within(theirs, top) || path_within(top, theirs))
        out.push_back(item);
  return out;
}

/// The list forgets them once the home serves, which may be before this host has withdrawn the
/// rest.
void remember_spared(RestRecord& record) {
  if (record.order.first_home) return;
  for (const std::string& path : record.order.spared) record.names[percent_encode(path)] = false;
}

void make_hole(Selection& selection, const std::string& path) {
  std::erase_if(selection, [&](const auto& entry) { return path_within(entry.first, path); });
  selection[path] = false;
}

/// By absolute paths, and as if no other rest had come later.
Selection own_selection(const LedgerState& state, const StorageItem& rest, const std::string& top) {
  const RestRecord record = state.rests.contains(rest) ? state.rests.at(rest) : RestRecord{};
  Selection out = {{top, true}};
  // The first home has no names of its own.
  if (!record.order.first_home || !rests_beside(state, rest, top).empty())
    for (const auto& [path, included] : record.names) out[top + percent_decode(path)] = included;
  for (const std::string& path : record.order.used)
    if (!replaces(out, top + path)) out[top + path] = true;
  for (const auto* holes : {&record.order.inner, &record.order.others})
    for (const std::string& path : *holes) make_hole(out, top + path);
  make_hole(out, top + "/lost+found");
  const auto spare = [&](const std::string& path) {
    if (path != top && path_within(path, top) && is_selected(out, path)) make_hole(out, path);
  };
  // The copier's own folders are in no tree, but one could leave with a folder above it.
  const auto spare_beside = [&](const std::string& path) {
    std::string first = path;
    while (is_beside_data(split_path(parent_of(first)).second)) first = parent_of(first);
    if (parent_of(first) != top) spare(first);
  };
  for (const KeptCopy& kept : state.kept) spare_beside(kept.path);
  for (const auto& [item, copy] : state.copies) {
    if (is_volume(item) || item == rest) continue;
    if (copy.role == CopyRole::kStandby) spare_beside(usual_standby_path({}, item, copy.path));
    // Its holes may be outdated.
    if (!record.ordered) spare(copy.path);
  }
  return out;
}

/// What the copier renames: a superseded entry has a copy of its own.
Selection moved_selection(const LedgerState& state, const StorageItem& rest,
                          const std::string& top) {
  Selection out = rest_selection(state, rest, top);
  if (state.rests.contains(rest))
    for (const std::string& path : state.rests.at(rest).order.superseded) make_hole(out, path);
  return out;
}

std::string path_in_open(int folder, const std::string& name) {
  return "/proc/self/fd/" + std::to_string(folder) + "/" + name;
}

/// It has nothing but folders, markers and the copier's own folders.
bool is_vacant_folder(int parent, const std::string& name, int depth = 8) {
  const Fd folder = open_folder(parent, name);
  return folder && depth > 0 && each_name(folder.get(), [&](const char* inner) -> Status {
           return is_beside_data(inner) || is_standby_marker(path_in_open(folder.get(), inner)) ||
                          is_vacant_folder(folder.get(), inner, depth - 1)
                      ? Status{}
                      : fail("it has data");
         });
}

/// Whether each file below `path` in the copy belongs to a superseded entry, which has its own.
bool has_only_superseded(const RestOrder& order, const std::string& copy, const std::string& path) {
  if (order.superseded.contains(path)) return true;
  const Fd folder = open_folder(AT_FDCWD, copy + path);
  return folder && each_name(folder.get(), [&](const char* name) -> Status {
           return has_only_superseded(order, copy, path + "/" + name) ? Status{}
                                                                      : fail("it is new");
         });
}

/// 0.6.0 has left each link of a parent folder on every host that has served.
bool is_same_link(int one, int other, const std::string& name) {
  std::error_code failed;
  const auto text = std::filesystem::read_symlink(path_in_open(one, name), failed);
  return !failed && text == std::filesystem::read_symlink(path_in_open(other, name), failed);
}

/// rename(2) stays within one mount.
bool is_other_mount(int parent, const std::string& name) {
  struct statx outer {};
  struct statx inner {};
  return statx(parent, "", AT_EMPTY_PATH, STATX_TYPE, &outer) == 0 &&
         statx(parent, name.c_str(), AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT | AT_STATX_DONT_SYNC,
               STATX_TYPE, &inner) == 0 &&
         ((inner.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0 ||
          (S_ISDIR(inner.stx_mode) && std::pair(inner.stx_dev_major, inner.stx_dev_minor) !=
                                          std::pair(outer.stx_dev_major, outer.stx_dev_minor)));
}

/// Of a name in the way. Not kInvalid: the copy is good, and must not be passed over.
tl::unexpected<Error> in_the_way(const std::string& path) {
  const std::string shown = escape_controls(path);
  return fail(shown +
              " exists there too, and is not kith's copy. Rename it on one of the hosts, or leave "
              "it out with `kith protect --all --exclude " +
              shell_word(shown) + "`");
}

Status sync_open(int folder) {
  return fsync(folder) == 0 ? Status{} : errno_fault("sync", "a folder");
}

/// A listing may skip names while others leave the folder, so this is a copy.
Result<std::vector<std::string>> names_of(const Fd& folder) {
  std::vector<std::string> out;
  if (folder)
    if (Status listed = each_name(
            folder.get(), [&](const char* name) { return out.emplace_back(name), Status{}; });
        !listed)
      return fail(listed.error());
  return out;
}

Status copy_metadata(int from, int to, std::optional<int64_t> time = {}) {
  struct stat info {};
  if (fstat(from, &info) != 0) return errno_fault("examine", "a folder");
  auto entry = read_entry({from}, info);
  if (!entry) return fail(entry.error());
  if (time) entry->mtime_s = *time, entry->mtime_ns = 0;
  std::string refused;
  return write_metadata({to}, *entry, &refused);
}

Status rename_name(int from, int to, const std::string& name, const std::string& shown) {
  if (renameat2(from, name.c_str(), to, name.c_str(), RENAME_NOREPLACE) == 0) return {};
  // OpenZFS has the flag only since 2.2.
  if (errno == EINVAL && !name_exists(path_in_open(to, name)) &&
      renameat(from, name.c_str(), to, name.c_str()) == 0)
    return {};
  return errno == EEXIST ? in_the_way(shown) : errno_fault("rename", shown);
}

/// Whether that folder with holes keeps its owner and its mode, since the host uses it too. The
/// first home's always do, because another host's may have come back with the copy.
bool is_hosts_folder(const RestRecord& record, const std::string& path) {
  const auto is_below = [&](const std::string& one) { return one.starts_with(path + "/"); };
  return record.order.first_home || record.joins || record.layer > 1 ||
         std::ranges::any_of(record.order.others, is_below) ||
         std::ranges::any_of(record.names,
                             [&](const auto& one) { return is_below(percent_decode(one.first)); });
}

/// For a folder with holes, whose containers expect its copy's owner and mode. Root can share its
/// own folder with them, and nobody loses access.
ParentFolder next_access(const RestRecord& record, const std::string& path, int from, int to) {
  ParentFolder copy = access_of(from);
  ParentFolder own = access_of(to);
  if (!is_hosts_folder(record, path)) return copy;
  if (record.order.first_home || record.order.only_read || own.uid != 0) return own;
  if (own.gid == 0) own = with_group_of(own, copy);
  own.mode |= (own.mode & S_IXOTH) != 0 ? copy.mode : copy.mode & ~S_IRWXO;
  own.uid = copy.uid;
  return own;
}

/// Gives `to` that access. At no time does it admit somebody whom one of `originals` keeps out.
Status take_metadata(const RestRecord& record, const std::string& path, int from, int to,
                     const std::vector<ParentFolder>& originals = {}) {
  const bool copies = !is_hosts_folder(record, path);
  const ParentFolder next = next_access(record, path, from, to);
  if (!originals.empty()) {
    const std::string folder = on_disk(record.order.item.name);
    const bool closed = shut_out_strangers(copies ? from : to, originals, true, next);
    log_closing(folder, folder, next, closed ? 0 : errno);
    if (!copies) return {};
  }
  if (copies) return copy_metadata(from, to);
  return next == access_of(to) || shut_out_strangers(to, {}, true, next)
             ? Status{}
             : errno_fault("change the owner of", "a folder");
}

/// Before the names of a private folder join the host's folder at `path`.
void keep_strangers_out(const Fd& copy, const Fd& own, const std::string& path) {
  const ParentFolder original = access_of(copy.get());
  const ParentFolder before = access_of(own.get());
  if (strangers_in(before, original) == 0) return;
  log_closing(path, path, before, shut_out_strangers(own.get(), {original}, true) ? 0 : errno);
}

/// From the copy into the parent folder. What lies in a hole stays behind. `path`: of both folders.
Status spread_names(const RestRecord& record, const Selection& selection, const std::string& top,
                    const Fd& from, const Fd& to, const std::string& path) {
  const auto names = names_of(from);
  if (!names) return fail(names.error());
  for (const std::string& name : *names) {
    const std::string inner = path + "/" + name;
    const Fd source = open_folder(from.get(), name);
    const bool shared = divides(selection, inner);
    if (source && !is_selected(selection, inner))
      (void)unlinkat(from.get(), name.c_str(), AT_REMOVEDIR);
    if (!is_selected(selection, inner) || (shared && !source)) continue;
    remove_standby_marker(path_in_open(to.get(), name));
    if (is_same_link(to.get(), from.get(), name)) (void)unlinkat(to.get(), name.c_str(), 0);
    // Docker makes a folder for a source that is missing.
    if (!shared) (void)unlinkat(to.get(), name.c_str(), AT_REMOVEDIR);
    const bool made = shared && mkdirat(to.get(), name.c_str(), 0700) == 0;
    const Fd target = open_folder(to.get(), name);
    if (!source || !target) {
      if (Status moved = rename_name(from.get(), to.get(), name, top + inner); !moved) return moved;
      continue;
    }
    if (Status set = made || !shared ? copy_metadata(source.get(), target.get())
                                     : take_metadata(record, inner, source.get(), target.get());
        !set)
      return set;
    if (!record.order.first_home) keep_strangers_out(source, target, top + inner);
    if (Status moved = spread_names(record, selection, top, source, target, inner); !moved)
      return moved;
    (void)unlinkat(from.get(), name.c_str(), AT_REMOVEDIR);
  }
  const Status synced = sync_open(to.get());
  return synced ? sync_open(from.get()) : synced;
}

/// The reverse, into a folder with the same digest. `path`: as for Finder.
Status gather_names(const Root& root, const std::string& top, int from, int to,
                    const std::string& path) {
  std::vector<std::string> names;
  if (Status listed = Finder(root).list(from, path,
                                        [&](const std::string&, const Name& name) {
                                          return names.push_back(name.name), Status{};
                                        });
      !listed)
    return listed;
  for (const std::string& name : names) {
    const std::string inner = join_path(path, name);
    if (!root.shares(inner)) {
      if (Status moved = rename_name(from, to, name, top + "/" + inner); !moved) return moved;
      continue;
    }
    const Fd source = open_folder(from, name);
    const auto target = source ? make_beneath(to, name) : errno_fault("open", top + "/" + inner);
    if (!target) return fail(target.error());
    if (Status moved = gather_names(root, top, source.get(), target->get(), inner); !moved)
      return moved;
  }
  Status done = copy_metadata(from, to, kSharedFolderTime);
  if (done) done = sync_open(to);
  return done ? sync_open(from) : done;
}

/// When the unit came to this host, which was the last rename of its anchor. Nothing if it has
/// brought no item into `top`: that folder was then set up here, and all in it is the projects'.
std::optional<timespec> arrival_in(const LedgerState& state, const StorageItem& rest,
                                   const std::string& top) {
  const auto has_come = [&](const auto& one) {
    return one.second.role == CopyRole::kPrimary && one.second.lineage.branches.size() > 1 &&
           path_within(one.second.path, top);
  };
  if (std::ranges::none_of(state.copies, has_come)) return std::nullopt;
  for (const auto& [item, copy] : state.copies) {
    if (!is_anchor(item) || copy.role != CopyRole::kPrimary) continue;
    const std::string name = split_path(item.name).second;
    if (struct stat info{};
        rest_of({.name = name.substr(0, name.size() - 1)}, on_disk(rest.name)) == rest &&
        stat(copy.path.c_str(), &info) == 0)
      return info.st_ctim;
  }
  return std::nullopt;
}

/// Whether it was created or moved there after that time. A rename changes only the ctime.
bool has_appeared_since(const std::string& path, const timespec& time) {
  const auto is_later = [&](const statx_timestamp& one) {
    return std::pair<int64_t, int64_t>(one.tv_sec, one.tv_nsec) >
           std::pair<int64_t, int64_t>(time.tv_sec, time.tv_nsec);
  };
  struct statx info {};
  return statx(AT_FDCWD, path.c_str(), AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT,
               STATX_BTIME | STATX_CTIME | STATX_MTIME, &info) != 0 ||
         (is_later(info.stx_ctime) && ((info.stx_mask & STATX_BTIME) == 0 ||
                                       is_later(info.stx_btime) || !is_later(info.stx_mtime)));
}

/// Prepares a name that the copy and the parent folder both have for a merge, in which the parent's
/// stays as it is. Adds the paths that cannot arrive to `losers`.
Status yield_name(int copy, int parent, const std::string& path, std::vector<std::string>& losers) {
  const std::string name = split_path(path).second;
  if (!name_exists(path_in_open(parent, name)) || is_same_link(parent, copy, name)) return {};
  const Fd theirs = open_folder(copy, name);
  const Fd own = open_folder(parent, name);
  if (!theirs || !own || is_other_mount(parent, name)) return losers.push_back(path), Status{};
  const auto names = names_of(theirs);
  if (!names) return fail(names.error());
  for (const std::string& inner : *names)
    if (Status done = yield_name(theirs.get(), own.get(), path + "/" + inner, losers); !done)
      return done;
  return copy_metadata(own.get(), theirs.get());
}

}  // namespace

std::string beside_path(const StorageItem& item, const std::string& path) {
  return is_rest(item) ? path + "/" + split_path(item.name).second : path;
}

bool has_left_its_unit(const StorageItem& item, const Copy& copy, const Lineage& winner) {
  return is_rest(item) && copy.role == CopyRole::kPrimary && copy.lineage.seed != winner.seed;
}

bool is_later_home(const StorageItem& rest, const std::string& host,
                   const std::vector<StorageItem>& at_own_path) {
  // The list is also for the first home, after which the unit is named.
  return std::ranges::count(at_own_path, rest) != 0 &&
         rest_of({.name = unit_name_of(host)}, on_disk(rest.name)) != rest;
}

Status note_rest_orders(Ledger& ledger, const std::vector<RestOrder>& orders) {
  if (orders.empty() && ledger.ask([](const LedgerState& state) { return state.rests.empty(); }))
    return {};
  const auto note = [&](LedgerState& state) {
    for (auto& [item, record] : state.rests) record.ordered = false;
    for (const RestOrder& order : orders) {
      RestRecord& record = state.rests[order.item];
      record.order = order;
      record.ordered = true;
      record.absorbs.insert(order.superseded.begin(), order.superseded.end());
      for (const std::string& path : order.inner) record.absorbs.erase(path);
      if (lies_in_parent(state, order.item)) remember_spared(record);
    }
    std::erase_if(state.rests, [&](const auto& one) {
      return !one.second.ordered && !state.copies.contains(one.first);
    });
    return Status{};
  };
  return ledger.change(note, Ledger::Write::kIfPossible);
}

Selection rest_selection(const LedgerState& state, const StorageItem& rest,
                         const std::string& top) {
  Selection all = own_selection(state, rest, top);
  const uint64_t layer = state.rests.contains(rest) ? state.rests.at(rest).layer : 0;
  // Each name belongs to one rest: the last one that has come with it, or has not found it there.
  for (const StorageItem& other : rests_beside(state, rest, top)) {
    if (state.rests.at(other).layer <= layer) continue;
    const Selection theirs = own_selection(state, other, state.copies.at(other).path);
    Selection left;
    for (const Selection* some : {&std::as_const(all), &theirs})
      for (const auto& [path, included] : *some)
        if (path_within(path, top)) left[path] = replaces(all, path) && !replaces(theirs, path);
    all = std::move(left);
  }
  Selection out;
  for (const auto& [path, included] : all) out[path.substr(top.size())] = included;
  return out;
}

// --- RestPlace -----------------------------------------------------------------------------------

/// By paths such as `/a/b`.
struct RestPlace::Survey {
  std::vector<std::string> own;       ///< the host's names
  std::vector<std::string> brought;   ///< the copy's
  std::vector<std::string> clashing;  ///< both have these, and they are in neither list

  Status add(const RestOrder& order, const Selection& holes, const Fd& copy, const Fd& parent,
             const std::string& path) {
    const auto here = names_of(parent);
    auto names = here ? names_of(copy) : fail(here.error());
    if (!names) return fail(names.error());
    const std::set<std::string> copied(names->begin(), names->end());
    const std::set<std::string> present(here->begin(), here->end());
    std::ranges::set_difference(present, copied, std::back_inserter(*names));
    for (const std::string& name : *names) {
      const std::string inner = path + "/" + name;
      if (is_beside_data(name) || order.inner.contains(inner) || order.superseded.contains(inner))
        continue;
      const bool there =
          present.contains(name) && !is_standby_marker(path_in_open(parent.get(), name));
      if (copied.contains(name) && order.others.contains(inner))
        return in_the_way(on_disk(order.item.name) + inner);
      const bool mount = there && is_other_mount(parent.get(), name);
      if (divides(holes, inner) && !mount) {
        const Fd folder = there ? open_folder(parent.get(), name) : Fd();
        if (folder || !there) {
          if (copied.contains(name)) brought.push_back(inner);
          if (Status added = add(order, holes, open_folder(copy.get(), name), folder, inner);
              !added)
            return added;
          continue;
        }
      }
      const bool taken = there && (mount || !(is_vacant_folder(parent.get(), name) ||
                                              is_same_link(parent.get(), copy.get(), name)));
      // The folders above the other items have nothing to lose.
      const bool comes = copied.contains(name) && replaces(holes, inner) &&
                         !(divides(holes, inner) && is_vacant_folder(copy.get(), name));
      if (taken || comes) (!comes ? own : taken ? clashing : brought).push_back(inner);
    }
    return {};
  }
};

RestRecord RestPlace::record() const {
  return ledger_.ask([&](const LedgerState& state) {
    return state.rests.contains(item_) ? state.rests.at(item_) : RestRecord{};
  });
}

bool RestPlace::is_moving() const {
  return ledger_.ask([&](const LedgerState& state) {
    return state.rests.contains(item_) && state.rests.at(item_).moving != RestMoving::kNo;
  });
}

bool RestPlace::is_used_by(const Engine::Container& container, const std::string& top,
                           bool writable) const {
  std::optional<Selection> selection;
  const auto is_in_rest = [&](const StorageItem& mount) {
    const std::string folder = path_within(mount.name, top) ? top : on_disk(item_.name);
    if (is_volume(mount) || !path_within(mount.name, folder)) return false;
    const std::string path = mount.name.substr(folder.size());
    if (!selection)
      selection =
          ledger_.ask([&](const LedgerState& state) { return rest_selection(state, item_, top); });
    if (path.empty() || !replaces(*selection, path) || divides(*selection, path)) return false;
    for (std::string at = path; !at.empty(); at = split_path(at).first)
      if (is_beside_data(split_path(at).second)) return false;
    const auto copy = ledger_.find(item_);
    return copy && (copy->root == identity_of(top) || name_exists(standby_ + path));
  };
  return std::ranges::any_of(container.writes, is_in_rest) ||
         (!writable && std::ranges::any_of(container.reads, is_in_rest));
}

Result<RestPlace::Survey> RestPlace::survey(const std::string& top, const std::string& copy) const {
  LedgerState state = ledger_.state();
  RestRecord& own = state.rests[item_];
  own.names.clear();
  own.layer = UINT64_MAX;
  const auto parent = open_root(top);
  if (!parent) return fail(parent.error());
  Survey out;
  const Status done = out.add(own.order, moved_selection(state, item_, top),
                              copy.empty() ? Fd() : open_folder(AT_FDCWD, copy), *parent, "");
  if (!done) return fail(done.error());
  const bool alone = rests_beside(state, item_, top).empty();
  // All in such a home's folder belongs to the rest, so `make_way` chooses there.
  const bool takes_all = alone && (own.order.first_home || (own.joins && own.order.only_read));
  if (!out.clashing.empty() && !takes_all) return in_the_way(top + out.clashing.front());
  // A project must not start on another version of a path that it mounts.
  for (const std::string& used : own.order.only_read ? own.order.used : std::set<std::string>{})
    for (const std::string& clash : out.clashing)
      if (path_within(clash, used) ||
          (path_within(used, clash) && name_exists(copy + used) && name_exists(top + used) &&
           !is_vacant_folder(AT_FDCWD, top + used)))
        return in_the_way(top + std::max(used, clash));
  if (takes_all) out.own.clear();
  if (alone || !own.order.only_read) out.brought.clear();
  if (std::max(out.own.size(), out.brought.size()) > kMaxRestNames)
    return fail(top + " has over " + std::to_string(kMaxRestNames) +
                " names there that must be told from another host's. Move them into a subfolder");
  return out;
}

Status RestPlace::check_installable() const {
  const auto copy = ledger_.find(item_);
  const auto found = copy && !is_moving() ? survey(copy->path, standby_) : Survey{};
  return found ? Status{} : fail(found.error());
}

Status RestPlace::lay_out(const Survey& found, const std::string& top, RestMoving next) {
  return ledger_.change([&](LedgerState& state) {
    RestRecord& own = state.rests[item_];
    const std::vector<StorageItem> others = rests_beside(state, item_, top);
    own.moving = next;
    own.layer = 1;
    for (const StorageItem& other : others)
      own.layer = std::max(own.layer, state.rests.at(other).layer + 1);
    own.names.clear();
    // No container of a reader creates a name, so new ones stay with the rest that was here first.
    const bool closed = !others.empty() && own.order.only_read;
    if (closed) own.names[""] = false;
    for (const std::string& path : found.own)
      if (!closed || path.rfind('/') != 0) own.names[percent_encode(path)] = false;
    for (const std::string& path : found.brought)
      if (closed) own.names[percent_encode(path)] = true;
    for (const std::string& path : own.order.superseded)
      if (closed) own.names[percent_encode(path)] = true;
    remember_spared(own);
    return Status{};
  });
}

Status RestPlace::claim(const std::string& top, bool empty, bool later_home) {
  const LedgerState now = ledger_.state();
  const RestOrder order = record().order;
  const bool takes_all = !empty && rests_beside(now, item_, top).empty();
  const auto arrival =
      takes_all && order.only_read && !later_home ? arrival_in(now, item_, top) : std::nullopt;
  if (order.first_home || (takes_all && !arrival))
    return ledger_.change([&](LedgerState& state) {
      RestRecord& own = state.rests[item_];
      own.names.clear();
      own.layer = 0;
      own.moving = RestMoving::kNo;
      remember_spared(own);
      return Status{};
    });
  auto found = survey(top, {});
  if (!found) return fail(found.error());
  const auto is_the_projects = [&](const std::string& path) {
    // An item that has left the list has come with them too.
    const auto was_item = [&](const auto& one) {
      return one.second.role == CopyRole::kPrimary && one.second.path == top + path;
    };
    return has_appeared_since(top + path, *arrival) || std::ranges::any_of(now.copies, was_item);
  };
  if (arrival) std::erase_if(found->own, is_the_projects);
  return lay_out(*found, top, RestMoving::kNo);
}

Status RestPlace::set_joins(bool joins) {
  if (record().joins == joins) return {};
  return ledger_.change(
      [&](LedgerState& state) { return state.rests[item_].joins = joins, Status{}; });
}

void RestPlace::forget_removed_names(const std::string& top) {
  const RestRecord own = record();
  std::vector<std::string> removed;
  for (const auto& [name, included] : own.names)
    if (struct stat info{}; !included && !own.order.spared.contains(percent_decode(name)) &&
                            lstat((top + percent_decode(name)).c_str(), &info) != 0 &&
                            errno == ENOENT)
      removed.push_back(name);
  // A disk that is gone has none of the names.
  if (removed.empty() || identity_of(top) != ledger_.find(item_).value_or(Copy{}).root) return;
  const auto forget = [&](LedgerState& state) {
    for (const std::string& name : removed) state.rests[item_].names.erase(name);
    return Status{};
  };
  (void)ledger_.change(forget, Ledger::Write::kIfPossible);
}

/// `folder`: the one that has them, which is `top` or the standby copy.
Status RestPlace::keep_names(const std::string& top, const std::string& folder,
                             const std::vector<std::string>& paths) {
  if (paths.empty()) return {};
  const std::string id = random_id();
  // Its owner could reach them before, and should find them again.
  const KeptCopy kept{item_, id, beside_path(item_, top) + ".kith-kept-" + id, read_now().wall};
  if (Status noted =
          ledger_.change([&](LedgerState& state) { return state.kept.push_back(kept), Status{}; });
      !noted)
    return noted;
  const auto parent = open_root(folder);
  const auto aside = parent ? private_folder(kept.path) : fail(parent.error());
  if (!aside) return fail(aside.error());
  for (const std::string& path : paths) {
    const auto [above, name] = split_path(path.substr(1));
    const Fd from = open_beneath(parent->get(), above);
    const auto to = make_beneath(aside->get(), above);
    if (!to) return fail(to.error());
    if (Status moved = rename_name(from.get(), to->get(), name, top + path); !moved) return moved;
  }
  return syncfs(aside->get()) == 0 ? Status{} : errno_fault("sync", kept.path);
}

/// Of each name that the home has too, one version becomes a kept copy. Its programs use what
/// containers only read, so that stays. Anything else there is an earlier state of the same data.
Status RestPlace::make_way(const std::string& top, const std::vector<std::string>& clashing) {
  if (!record().order.only_read) return keep_names(top, top, clashing);
  const auto copy = open_root(standby_);
  const auto parent = copy ? open_root(top) : fail(copy.error());
  if (!parent) return fail(parent.error());
  std::vector<std::string> losers;
  for (const std::string& path : clashing) {
    const std::string above = split_path(path.substr(1)).first;
    const Fd from = open_beneath(copy->get(), above);
    const Fd to = open_beneath(parent->get(), above);
    if (!from || !to) return errno_fault("open", top + "/" + above);
    if (Status done = yield_name(from.get(), to.get(), path, losers); !done) return done;
  }
  return keep_names(top, standby_, losers);
}

/// They have become items of their own since the last round, and those may have no copy yet.
Status RestPlace::keep_leftovers() {
  if (!name_exists(standby_) || is_vacant_folder(AT_FDCWD, standby_)) return remove_tree(standby_);
  const bool spare = has_only_superseded(record().order, standby_, "");
  const std::string id = (spare ? KeptCopy::kEarlierPrefix : kMovedFilesPrefix) + random_id();
  KeptCopy kept{item_, id, parent_of(standby_) + "/kept-" + id, read_now().wall};
  kept.bytes = measure(standby_).value_or(TreeSize{}).allocated;
  const Status noted =
      ledger_.change([&](LedgerState& state) { return state.kept.push_back(kept), Status{}; });
  return noted ? move_folder(standby_, kept.path) : noted;
}

Status RestPlace::arrive(const std::string& at) {
  return ledger_.change([&](LedgerState& state) {
    Copy& copy = state.copies.at(item_);
    RestRecord& own = state.rests[item_];
    copy.root = identity_of(at);
    copy.above = identity_of(at == standby_ ? copy.path : parent_of(at));
    own.moving = RestMoving::kNo;
    own.joins = false;
    if (at == standby_) own.names.clear(), own.layer = 0;
    return Status{};
  });
}

Status RestPlace::install() {
  if (is_moving()) return finish_moving();
  const std::string top = ledger_.find(item_)->path;
  const auto found = survey(top, standby_);
  Status done = found ? make_way(top, found->clashing) : fail(found.error());
  if (done) done = lay_out(*found, top, RestMoving::kIn);
  return done ? finish_moving() : done;
}

Status RestPlace::withdraw() {
  const Status begun = ledger_.change(
      [&](LedgerState& state) { return state.rests[item_].moving = RestMoving::kOut, Status{}; });
  return begun ? finish_moving() : begun;
}

Status RestPlace::finish_moving() {
  const RestMoving moving = record().moving;
  const auto copy = ledger_.find(item_);
  if (moving == RestMoving::kNo) return {};
  if (!copy)
    return ledger_.change(
        [&](LedgerState& state) { return state.rests[item_].moving = RestMoving::kNo, Status{}; });
  const std::string& top = copy->path;
  if (identity_of(top) != (moving == RestMoving::kIn ? copy->above : copy->root))
    return gone(item_);
  auto root = open_tree(top);
  if (!root) return fail(root.error());
  root->selection =
      ledger_.ask([&](const LedgerState& state) { return moved_selection(state, item_, top); });
  root->crosses = true;
  const Fd folder = open_folder(AT_FDCWD, standby_);
  if (moving == RestMoving::kOut) {
    Status done = folder ? gather_names(*root, top, root->fd.get(), folder.get(), "")
                         : errno_fault("open", standby_);
    return done ? arrive(standby_) : done;
  }
  Status done = folder || errno == ENOENT ? Status{} : errno_fault("open", standby_);
  if (folder) {
    const ParentFolders source = ledger_.ask([&](const LedgerState& state) {
      return state.privacy.contains(item_) ? state.privacy.at(item_).source : ParentFolders{};
    });
    const ParentFolder next = next_access(record(), "", folder.get(), root->fd.get());
    done = take_metadata(record(), "", folder.get(), root->fd.get(),
                         close_ahead(item_.name, source, next));
  }
  if (folder && done) done = spread_names(record(), root->selection, top, folder, root->fd, "");
  if (done) done = keep_leftovers();
  if (done) rmdir(parent_of(standby_).c_str());
  return done ? arrive(top) : done;
}

}  // namespace kith::copier
