#include "copier/parents.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <mutex>
#include <sstream>
#include <utility>

#include "base/shell_word.h"
#include "copier/access.h"
#include "copier/tree/files.h"
#include "copier/tree/root.h"
#include "io/standby_marker.h"
#include "state/host_paths.h"

namespace kith::copier {
namespace {

/// Every host has these, and they are often empty.
constexpr std::array<std::string_view, 6> kStandardFolders = {"/home", "/media", "/mnt",
                                                              "/opt",  "/root",  "/srv"};

/// The second column of a table like /etc/fstab.
std::vector<std::string> mount_points(const char* table) {
  std::vector<std::string> out;
  std::istringstream lines(read_file(table).value_or(""));
  for (std::string line; std::getline(lines, line);) {
    std::istringstream fields(line);
    std::string device;
    std::string point;
    if (!(fields >> device >> point) || device.starts_with('#')) continue;
    for (size_t space = 0; (space = point.find("\\040", space)) != std::string::npos;)
      point.replace(space, 4, " ");
    while (point.ends_with('/')) point.pop_back();
    if (point.starts_with('/')) out.push_back(point);
  }
  return out;
}

/// The outermost first, without `/`.
std::vector<std::string> folders_above(const std::string& path) {
  std::vector<std::string> out;
  for (size_t slash = 0; (slash = path.find('/', slash + 1)) != std::string::npos;)
    out.push_back(path.substr(0, slash));
  return out;
}

/// The permission bits of those whom a folder with that mode keeps out.
mode_t shut_out_by_mode(mode_t mode) {
  if ((mode & S_IXOTH) != 0) return 0;
  return (mode & S_IXGRP) == 0 ? S_IRWXG | S_IRWXO : S_IRWXO;
}

/// The same for a file or folder of this host, whose group may have no other member.
mode_t shut_out_by(const struct stat& info) {
  const mode_t needed = S_ISDIR(info.st_mode) ? S_IXGRP | S_IXOTH : S_IRWXG | S_IRWXO;
  if ((info.st_mode & needed & S_IRWXO) != 0) return 0;
  return (info.st_mode & needed) != 0 && has_other_members(info.st_gid, info.st_uid)
             ? S_IRWXO
             : S_IRWXG | S_IRWXO;
}

/// Adds a folder further in. A group passes only if it passes all of them.
void add_guard(std::optional<ParentFolder>& guard, ParentFolder inner) {
  if (shut_out_by_mode(inner.mode) == 0) return;
  if (guard) {
    if (inner.uid == 0) inner.uid = guard->uid;
    if (inner.gid != guard->gid || (guard->mode & S_IXGRP) == 0) inner.mode &= ~S_IRWXG;
    if (inner.acl != guard->acl) inner.acl.clear();
  }
  inner.mode &= ~shut_out_by_mode(inner.mode);
  inner.mount = false;
  guard = std::move(inner);
}

/// A new folder makes up for the protection that this host's existing ones lack.
ParentFolder guarding(const std::string& folder, const ParentFolders& source) {
  std::optional<ParentFolder> guard = guard_of(folder, source);
  for (const auto& [key, hidden] : source)
    if (key.ends_with("/..") && parent_of(parent_of(key)) == folder) add_guard(guard, hidden);
  const ParentFolder& like = source.at(folder);
  const mode_t kept_out = shut_out_here(folder) | shut_out_by_mode(like.mode);
  return guard && (shut_out_by_mode(guard->mode) & ~kept_out) != 0 ? closed_like(like, *guard)
                                                                   : like;
}

/// Without the folders that links hide.
ParentFolders named_parents(const std::string& path) {
  const std::vector<std::string> mounts = mount_points("/proc/self/mounts");
  const auto acl_of = [](const std::string& folder) {
    const auto opened = open_root(folder);
    return opened ? read_acl(opened->get()).value_or("") : "";
  };
  ParentFolders out;
  for (const std::string& folder : folders_above(path))
    if (struct stat info{}; stat(folder.c_str(), &info) == 0)
      out[folder] = {info.st_mode & ALLPERMS, info.st_uid, info.st_gid,
                     std::ranges::count(mounts, folder) != 0, acl_of(folder)};
  return out;
}

/// The system or all users depend on it, so it is never closed.
bool is_shared_folder(const std::string& folder) {
  constexpr std::array<std::string_view, 15> kOthers = {"/",
                                                        "/usr/include",
                                                        "/usr/libexec",
                                                        "/usr/local",
                                                        "/usr/local/bin",
                                                        "/usr/local/etc",
                                                        "/usr/local/lib",
                                                        "/usr/local/sbin",
                                                        "/usr/local/share",
                                                        "/usr/sbin",
                                                        "/usr/src",
                                                        "/var/cache",
                                                        "/var/local",
                                                        "/var/mail",
                                                        "/var/spool"};
  // Some systems have /home and the like in /var.
  const std::string usual = folder.starts_with("/var/") ? folder.substr(4) : folder;
  struct stat info {};
  return (broad_folder(usual) && folder != "/root") || system_path(folder) ||
         std::ranges::count(kOthers, folder) != 0 ||
         (stat(folder.c_str(), &info) == 0 && (info.st_mode & S_ISVTX) != 0);
}

/// This host's folder for the source's folder `named`, as in Opening. If links lead the data out of
/// that one, it is the data's real parent. `real`: the data's path without links.
std::string counterpart(const std::string& named, const std::string& real) {
  const std::string same = named.ends_with("/..") ? real : resolved(named).value_or(named);
  const std::string limit = path_within(parent_of(real), same) ? same : parent_of(real);
  for (const std::string& folder : folders_above(real))
    if (path_within(folder, limit) && !is_shared_folder(folder) &&
        !(folder == same && is_shared_folder(named)))
      return folder;
  return {};
}

bool has_stand_in(const ParentFolders& folders, const ParentFolder& original) {
  return std::ranges::any_of(folders,
                             [&](const auto& one) { return stands_in(one.second, original); });
}

/// The folders that really hold `path` on this host, with those of `instead` in their places.
ParentFolders real_parents(const std::string& path, ParentFolders instead = {}) {
  instead.merge(named_parents(resolved(path).value_or(path)));
  return instead;
}

/// It has only `copies` and the copier's own names and folders, and belongs to no other user than
/// the source's.
bool is_unused_parent(const std::string& folder, const ParentFolders& source,
                      const std::vector<std::string>& copies, int depth = 8) {
  const Fd opened = open_folder(AT_FDCWD, folder);
  struct stat info {};
  const auto is_owner = [&](const auto& one) { return one.second.uid == info.st_uid; };
  if (!opened || depth == 0 || fstat(opened.get(), &info) != 0 ||
      (info.st_uid != geteuid() && std::ranges::none_of(source, is_owner)))
    return false;
  const auto check = [&](std::string_view name) -> Status {
    const std::string path = folder + "/" + std::string(name);
    return is_work_folder(name) || name.ends_with(".kith-copy-stage") || is_standby_marker(path) ||
                   root_above(copies, path.substr(0, path.find(".kith-kept-"))) != nullptr ||
                   is_unused_parent(path, source, copies, depth - 1)
               ? Status{}
               : fail("it has files");
  };
  return each_name(opened.get(), check).has_value();
}

/// The outermost one that is not above the source's private folder; empty if there is none.
std::string closable_parent(const std::string& path, const ParentFolders& source,
                            const std::vector<std::string>& copies = {}) {
  const std::vector<std::string> named = folders_above(path);
  const auto closed = std::ranges::find_if(named, [&](const std::string& folder) {
    return source.contains(folder) && is_private(source.at(folder));
  });
  const std::string real = resolved(path).value_or(path);
  const std::string limit =
      closed == named.end() ? parent_of(real) : resolved(*closed).value_or(*closed);
  for (const std::string& folder : folders_above(real))
    if ((path_within(folder, limit) || folder == parent_of(real)) && !is_shared_folder(folder) &&
        is_unused_parent(folder, source, copies))
      return folder;
  return {};
}

/// `instead`: as for `real_parents`.
std::vector<Opening> openings_with(const std::string& path, const ParentFolders& source,
                                   const ParentFolders& instead) {
  std::vector<std::string> named = folders_above(path);
  std::ranges::reverse(named);
  named.push_back(path + "/..");
  std::erase_if(named, [&](const std::string& folder) {
    return !source.contains(folder) || !is_private(source.at(folder));
  });
  std::vector<Opening> out;
  if (named.empty()) return out;
  const std::string real = resolved(path).value_or(path);
  const ParentFolders here = real_parents(path, instead);
  for (const std::string& name : named) {
    Opening one{source.at(name), counterpart(name, real)};
    if (const auto open = here.find(one.folder.empty() ? real : one.folder); open != here.end())
      one.access = open->second;
    if (!has_stand_in(here, one.original) && one.users() != 0) out.push_back(std::move(one));
  }
  return out;
}

void close_folder(const std::string& path, const Opening& opening, bool mounted) {
  const auto opened = open_trusted_folder(opening.folder);
  if (!opened) return log_closing(opening.folder, path, {}, errno);
  const ParentFolder before = access_of(opened->get());
  if (strangers_in(before, opening.original) == 0) return;
  const bool admits = mounted || keeps_users(before, opening.original);
  const bool closed = shut_out_strangers(opened->get(), {opening.original}, admits);
  log_closing(opening.folder, path, before, closed ? 0 : errno);
}

/// False, with errno.
bool make_like(const Fd& folder, const ParentFolder& like) {
  return folder && fchown(folder.get(), like.uid, like.gid) == 0 &&
         write_acl(folder.get(), like.acl) && fchmod(folder.get(), like.mode) == 0;
}

/// It gets its name last, so that a power cut leaves no folder with the wrong owner.
Status make_parent(const std::string& folder, const ParentFolder& like) {
  constexpr const char* kDraft = ".kith-new-folder";
  const auto above = open_trusted_folder(parent_of(folder));
  if (!above) return fail(above.error());
  const int at = above->get();
  unlinkat(at, kDraft, AT_REMOVEDIR);
  const Fd made = mkdirat(at, kDraft, 0700) == 0 ? open_folder(at, kDraft) : Fd();
  if (make_like(made, like) && renameat(at, kDraft, at, split_path(folder).second.c_str()) == 0 &&
      fsync(at) == 0)
    return {};
  return errno_fault("create", folder);
}

}  // namespace

bool is_mounted(const std::string& point) {
  return std::ranges::count(mount_points("/proc/self/mounts"), point) != 0;
}

std::string mount_above(const std::string& path) {
  std::string found;
  for (const std::string& point : mount_points("/proc/self/mounts"))
    if (path.starts_with(point + "/") && point.size() > found.size()) found = point;
  return found;
}

bool is_bare(const std::string& point) {
  return !is_mounted(point) && !has_entries(point + "/.");
}

Status check_fstab(const std::string& path) {
  for (const std::string& point : mount_points("/etc/fstab"))
    if (path_within(path, point) && is_bare(point))
      return fail(ErrorCode::kInvalid,
                  point + " is in /etc/fstab there, and is not mounted. Mount it");
  return {};
}

ParentFolders parents_of(const std::string& path) {
  ParentFolders out = named_parents(path);
  if (const std::string real = resolved(path).value_or(path); real != path) {
    const ParentFolders hidden = named_parents(real);
    std::optional<ParentFolder> guard;
    for (const auto& [name, folder] : hidden) {
      if (!is_private(folder) || has_stand_in(out, folder)) continue;
      guard =
          without_strangers(guard.value_or(guard_of(real, hidden).value_or(folder)), folder, false);
      guard->mount = false;
    }
    if (guard) out[path + "/.."] = *guard;
  }
  for (auto& [name, folder] : out) folder = with_members(folder);
  return out;
}

bool has_private_parent(const std::string& path) {
  return std::ranges::any_of(folders_above(resolved(path).value_or(path)), [](const auto& folder) {
    const auto opened = open_root(folder);
    return opened && is_private(access_of(opened->get()));
  });
}

ParentFolders parents_of(const std::vector<StorageItem>& items, bool tops) {
  ParentFolders out;
  for (const StorageItem& item : items) {
    if (item.kind != StorageItem::Kind::kPath) continue;
    out.merge(parents_of(item.name));
    const Fd top(tops ? open(item.name.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1);
    if (const ParentFolder own = access_of(top.get()); is_private(own)) out[item.name + "/."] = own;
  }
  return out;
}

Status check_parents(const std::string& path, const ParentFolders& source) {
  const auto real = resolved(path);
  if (Status mounted = real ? check_fstab(*real) : fail(real.error()); !mounted) return mounted;
  const std::vector<std::string> folders = folders_above(path);
  const auto missing = std::ranges::find(folders, std::string(), identity_of);
  if (missing == folders.end()) {
    if (broken_link_in(path).empty() || !is_bare(parent_of(*real))) return {};
    return fail(ErrorCode::kInvalid,
                path + " is a broken link there. Mount its disk, or run `mkdir -p " +
                    shell_word(*real) + "`");
  }
  if (struct stat info{}; lstat(missing->c_str(), &info) == 0 && !S_ISDIR(info.st_mode))
    return fail(ErrorCode::kInvalid,
                *missing + " is a file or a broken link there. Move it away, or mount its disk");
  const std::string last = parent_of(*missing);
  const bool for_disk = parent_of(last) == "/mnt" || parent_of(last) == "/media" ||
                        (source.contains(last) && source.at(last).mount);
  if (for_disk && std::ranges::count(kStandardFolders, last) == 0 &&
      is_bare(resolved(last).value_or(last)))
    return fail(ErrorCode::kInvalid, last + " is empty there, and no disk is mounted on it. " +
                                         "Mount the disk, or create " + *missing);
  return {};
}

Status make_parents(const std::string& path, const ParentFolders& source) {
  // To another thread, a folder that this one has just made would look like a bare mount point.
  static std::mutex making;
  const std::lock_guard lock(making);
  if (Status mounted = check_parents(path, source); !mounted) return mounted;
  for (const std::string& folder : folders_above(path))
    if (source.contains(folder) && identity_of(folder).empty())
      if (Status made = make_parent(folder, guarding(folder, source)); !made) return made;
  close_parents(path, source);
  return {};
}

void close_parents(const std::string& path, const ParentFolders& source) {
  const std::string folder = openings(path, source).empty() ? "" : closable_parent(path, source);
  const auto opened = folder.empty() ? fail("there is none") : open_trusted_folder(folder);
  if (!opened) return;
  // Closed as it is, a folder of root's would keep out the data's owner too.
  if (const ParentFolder before = access_of(opened->get());
      before.uid == geteuid() && source.contains(folder) &&
      make_like(*opened, guarding(folder, source)) && fsync(opened->get()) == 0 &&
      access_of(opened->get()) != before)
    log_closing(folder, path, before, 0);
  for (const Opening& left : openings(path, source)) close_opening(path, {left.original, folder});
}

void close_copies(const std::string& path, const ParentFolders& source,
                  const std::vector<std::string>& copies) {
  const std::vector<Opening> all = openings(path, source);
  const std::string own = all.empty() ? "" : closable_parent(path, source, copies);
  for (const Opening& one : all)
    close_opening(path, {one.original, own.empty() ? one.folder : own}, !own.empty());
}

std::vector<ParentFolder> close_ahead(const std::string& path, const ParentFolders& source,
                                      const ParentFolder& next) {
  const std::string parent = parent_of(resolved(path).value_or(path));
  std::vector<ParentFolder> left;
  for (const Opening& one : openings_with(path, source, {{parent, next}}))
    if (one.folder == parent)
      left.push_back(one.original);
    else if (!one.folder.empty() &&
             !has_stand_in(real_parents(path, {{parent, next}}), one.original))
      close_folder(path, one, true);
  return left;
}

std::optional<ParentFolder> guard_of(const std::string& path, const ParentFolders& source) {
  std::vector<std::string> folders = folders_above(path);
  folders.push_back(path + "/..");
  std::optional<ParentFolder> guard;
  for (const std::string& folder : folders)
    if (source.contains(folder)) add_guard(guard, source.at(folder));
  return guard;
}

ParentFolder closed_like(ParentFolder folder, const ParentFolder& guard) {
  constexpr int kOtherToGroup = 3;
  const bool group_passes = (guard.mode & S_IXGRP) != 0;
  // Any other owner may be in that group.
  if (guard.uid != 0 && (folder.uid == 0 || !group_passes)) folder.uid = guard.uid;
  if (group_passes && std::exchange(folder.gid, guard.gid) != guard.gid)
    folder.mode = (folder.mode & ~S_IRWXG) | (folder.mode & S_IRWXO) << kOtherToGroup;
  folder.mode &= ~shut_out_by_mode(guard.mode);
  return folder;
}

mode_t shut_out_here(const std::string& path) {
  mode_t bits = 0;
  for (const std::string& folder : folders_above(resolved(path).value_or(path)))
    if (struct stat info{}; stat(folder.c_str(), &info) == 0) bits |= shut_out_by(info);
  return bits;
}

bool is_guarded(const std::string& path, const ParentFolder& original) {
  return has_stand_in(real_parents(path), original);
}

mode_t Opening::users() const {
  return strangers_in(access, original);
}

std::string Opening::command(const std::string& path) const {
  return closing_command(folder.empty() ? path : folder, access, original);
}

std::vector<Opening> openings(const std::string& path, const ParentFolders& source,
                              std::optional<ParentFolder> top) {
  if (!top && source.contains(path + "/.")) top = source.at(path + "/.");
  return openings_with(
      path, source, top ? ParentFolders{{resolved(path).value_or(path), *top}} : ParentFolders{});
}

std::vector<Opening> lasting_openings(const std::string& path, const ParentFolders& source,
                                      const ParentFolder& top) {
  std::vector<Opening> out = openings(path, source, top);
  if (!out.empty() &&
      (identity_of(parent_of(path)).empty() || !closable_parent(path, source).empty()))
    out.clear();
  return out;
}

void close_opening(const std::string& path, const Opening& opening, bool mounted) {
  if (!opening.folder.empty() && !is_guarded(path, opening.original))
    close_folder(path, opening, mounted);
}

void log_closing(const std::string& closed, const std::string& path, const ParentFolder& before,
                 int error) {
  if (error != 0)
    (void)std::fprintf(stderr, "kith: other users can read %s, because %s cannot be closed: %s\n",
                       path.c_str(), closed.c_str(), std::strerror(error));
  else
    (void)std::fprintf(stderr,
                       "kith: closed %s to other users, because the original of %s is private. It "
                       "had mode %o, owner %u and group %u%s\n",
                       closed.c_str(), path.c_str(), before.mode, before.uid, before.gid,
                       before.acl.empty() ? "" : ", and an ACL");
}

}  // namespace kith::copier
