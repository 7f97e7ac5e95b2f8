#include "volumes/parents.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <mutex>
#include <sstream>

#include "base/shell_word.h"
#include "state/host_paths.h"
#include "volumes/access.h"
#include "volumes/tree/files.h"

namespace kith::volumes {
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
mode_t shut_out_by(mode_t mode) {
  if ((mode & S_IXOTH) != 0) return 0;
  return (mode & S_IXGRP) == 0 ? S_IRWXG | S_IRWXO : S_IRWXO;
}

mode_t shut_out(const std::string& path, const ParentFolders& source) {
  std::vector<std::string> folders = folders_above(path);
  folders.push_back(path + "/..");
  mode_t bits = 0;
  for (const std::string& folder : folders)
    if (source.contains(folder)) bits |= shut_out_by(source.at(folder).mode);
  return bits;
}

/// By the folders that really hold it on this host.
mode_t shut_out_here(const std::string& path) {
  mode_t bits = 0;
  for (const std::string& folder : folders_above(resolved(path).value_or(path)))
    if (struct stat info{}; stat(folder.c_str(), &info) == 0) bits |= shut_out_by(info.st_mode);
  return bits;
}

/// A new folder makes up for the protection that this host's existing ones lack.
ParentFolder guarding(const std::string& folder, const ParentFolders& source) {
  ParentFolder like = source.at(folder);
  if (shut_out_here(folder) != 0) return like;
  like.mode &= ~shut_out(folder, source);
  for (const auto& [key, hidden] : source)
    if (key.ends_with("/..") && parent_of(parent_of(key)) == folder)
      like.mode &= ~shut_out_by(hidden.mode);
  return like;
}

/// It gets its name last, so that a power cut leaves no folder with the wrong owner.
Status make_parent(const std::string& folder, const ParentFolder& like) {
  constexpr const char* kDraft = ".kith-new-folder";
  const auto above = open_trusted_folder(parent_of(folder));
  if (!above) return fail(above.error());
  const int at = above->get();
  unlinkat(at, kDraft, AT_REMOVEDIR);
  const Fd made = mkdirat(at, kDraft, 0700) == 0 ? open_folder(at, kDraft) : Fd();
  if (made && fchown(made.get(), like.uid, like.gid) == 0 && write_acl(made.get(), like.acl) &&
      fchmod(made.get(), like.mode) == 0 &&
      renameat(at, kDraft, at, split_path(folder).second.c_str()) == 0 && fsync(at) == 0)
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
  if (const mode_t hidden = shut_out(path, out) == 0 ? shut_out_here(path) : 0; hidden != 0)
    out[path + "/.."] = {ACCESSPERMS & ~hidden};
  return out;
}

ParentFolders parents_of(const std::vector<StorageItem>& items) {
  ParentFolders out;
  for (const StorageItem& item : items)
    if (item.kind == StorageItem::Kind::kPath) out.merge(parents_of(item.name));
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
  return {};
}

bool is_exposed(const std::string& path, const ParentFolders& source) {
  return shut_out(path, source) != 0 && !identity_of(parent_of(path)).empty() &&
         shut_out_here(path) == 0;
}

}  // namespace kith::volumes
