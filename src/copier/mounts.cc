#include "copier/mounts.h"
#include "state/host_paths.h"

#include <fcntl.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <sstream>
#include <vector>

namespace kith::copier {
namespace {

/// A line of mountinfo: proc(5).
struct MountLine {
  std::string device;
  std::string source;  ///< within its file system; empty for the top
  std::string point;   ///< empty for `/`
  std::string options;
  std::string type = {};
  std::string settings = {};  ///< the options of its file system
  uint64_t id = 0;
  std::string name = {};  ///< of its file system
};

constexpr std::string_view kDeletedSource = "//deleted";

std::string mount_path(std::string text) {
  for (size_t at = 0; (at = text.find('\\', at)) != std::string::npos; ++at)
    text.replace(at, 4, 1,
                 static_cast<char>(std::strtol(text.substr(at + 1, 3).c_str(), nullptr, 8)));
  return text == "/" ? "" : text;
}

std::vector<MountLine> mount_lines(const std::string& process) {
  std::vector<MountLine> out;
  std::istringstream lines(read_file(process + "/mountinfo").value_or(""));
  for (std::string line, skipped; std::getline(lines, line);) {
    std::istringstream fields(line);
    MountLine one;
    if (!(fields >> one.id >> skipped >> one.device >> one.source >> one.point >> one.options))
      continue;
    while (fields >> skipped && skipped != "-") {
    }
    fields >> one.type >> one.name >> one.settings;
    one.source = mount_path(one.source);
    one.point = mount_path(one.point);
    out.push_back(std::move(one));
  }
  return out;
}

/// Of the mount's source, or of the folder above that which has the inode. Through the container, a
/// folder would show the container's other mounts inside it.
std::string path_on_host(const std::vector<MountLine>& host, const MountLine& mount,
                         const std::string& inode) {
  const std::string source = mount.source.ends_with(kDeletedSource)
                                 ? parent_of(mount.source.substr(0, mount.source.rfind("//")))
                                 : mount.source;
  for (const MountLine& own : host) {
    if (own.device != mount.device || !path_within(source, own.source)) continue;
    for (std::string path = own.point + source.substr(own.source.size()); !path.empty();
         path = path == own.point ? "" : split_path(path).first)
      if (inode_of(AT_FDCWD, path) == inode) return path;
  }
  return {};
}

/// Looking at its files may wait for another host or process.
bool may_hang(const MountLine& mount) {
  return std::ranges::any_of(std::array{"nfs", "cifs", "smb", "ceph", "9p", "fuse", "autofs"},
                             [&](const char* type) { return mount.type.starts_with(type); });
}

}  // namespace

std::optional<MountPlace> place_in_file_system(int folder) {
  struct statx info {};
  std::error_code failed;
  std::string path =
      std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(folder), failed).string();
  if (failed || statx(folder, "", AT_EMPTY_PATH, STATX_MNT_ID, &info) != 0) return std::nullopt;
  if (path == "/") path.clear();
  for (const MountLine& mount : mount_lines("/proc/thread-self"))
    if (mount.id == info.stx_mnt_id && path.starts_with(mount.point)) {
      path = mount.source + path.substr(mount.point.size());
      return MountPlace{mount_path(mount.name), path.empty() ? "" : path.substr(1)};
    }
  return std::nullopt;
}

std::vector<std::string> mounts_inside(const std::string& folder) {
  std::error_code missing;
  std::string top = std::filesystem::canonical(folder, missing).string();
  if (top != "/") top += "/";
  std::vector<std::string> out;
  for (const MountLine& mount : mount_lines("/proc/thread-self"))
    if (!missing && mount.point.starts_with(top)) out.push_back(mount.point.substr(top.size()));
  return out;
}

MountedTree find_mounted(int pid, const std::string& disk, const std::string& inode) {
  const std::string process = "/proc/" + std::to_string(pid);
  const std::vector<MountLine> host = mount_lines("/proc/self");
  std::string device;
  for (const MountLine& own : host)
    if (own.point == (disk == "/" ? "" : disk)) device = own.device;
  MountedTree out;
  const auto top = open_root(process + "/root");
  if (!top || inode.empty()) return out;
  for (const MountLine& mount : mount_lines(process)) {
    if (mount.device != device || mount.point.empty()) continue;
    const auto [above, name] = split_path(mount.point.substr(1));
    Fd folder = open_beneath(top->get(), above);
    const std::string path = path_on_host(host, mount, inode);
    if (!folder || inode_of(folder.get(), name) != inode) {
      if (identity_of(path).empty()) continue;
    } else if (!open_folder(folder.get(), name)) {
      Fd file = open_file(folder.get(), name);
      if (!file || inode_of(file.get(), "") != inode) continue;
      out.file = {.fd = std::move(folder), .only = name, .required = true, .held = std::move(file)};
    } else if (mount.source.ends_with(kDeletedSource)) {
      continue;
    }
    out.path = path;
    out.found = true;
    out.writable = out.writable || mount.options.starts_with("rw");
  }
  return out;
}

std::optional<MountedFiles> files_mounted_by(int pid) {
  constexpr std::string_view kUpper = ",upperdir=";
  const std::string process = "/proc/" + std::to_string(pid);
  const std::vector<MountLine> mounts = mount_lines(process);
  const auto top = open_root(process + "/root");
  if (!top || mounts.empty()) return std::nullopt;
  MountedFiles out;
  for (const MountLine& mount : mounts) {
    if (const size_t at = mount.settings.find(kUpper);
        mount.point.empty() && at != std::string::npos) {
      const std::string rest = mount.settings.substr(at + kUpper.size());
      out.layer = mount_path(rest.substr(0, rest.find(',')));
    }
    const auto is_in_the_way = [&](const MountLine& other) {
      return !other.point.empty() && may_hang(other) && path_within(mount.point, other.point);
    };
    if (mount.point.empty() || mount.source.empty() || !mount.options.starts_with("rw") ||
        std::ranges::any_of(mounts, is_in_the_way))
      continue;
    const auto [above, name] = split_path(mount.point.substr(1));
    const Fd folder = open_beneath(top->get(), above);
    if (struct stat info{}; fstatat(folder.get(), name.c_str(), &info, AT_SYMLINK_NOFOLLOW) == 0 &&
                            S_ISREG(info.st_mode))
      out.files.push_back({mount.point.substr(1), info.st_ino, inode_of(folder.get(), name)});
  }
  return out;
}

std::string find_renamed(const std::string& path, const std::string& inode) {
  constexpr int kMostNames = 10'000;
  std::string missing = path;
  while (missing != "/" && identity_of(parent_of(missing)).empty()) missing = parent_of(missing);
  const std::string above = split_path(missing).first + "/";
  const auto folder = open_root(above);
  if (!folder || inode.empty()) return {};
  const std::vector<std::string> mounts = mounts_inside(above);
  std::string found;
  int names = 0;
  (void)each_name(folder->get(), [&](const char* name) -> Status {
    const std::string inner = name + path.substr(missing.size());
    const auto is_in_the_way = [&](const std::string& point) { return path_within(inner, point); };
    if (std::ranges::none_of(mounts, is_in_the_way)) {
      const auto [between, last] = split_path(inner);
      if (inode_of(open_beneath(folder->get(), between).get(), last) == inode)
        found = above + inner;
    }
    return found.empty() && ++names < kMostNames ? Status{} : fail("the search is over");
  });
  return found;
}

}  // namespace kith::copier
