#include "engine/docker/path_survey.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <filesystem>
#include <fstream>
#include <memory>
#include <optional>
#include <sstream>
#include <vector>

#include "base/hash.h"
#include "io/loop.h"
#include "io/standby_marker.h"
#include "state/host_paths.h"

namespace kith {
namespace {

constexpr std::array<std::string_view, 16> kNetworkTypes = {"9p",
                                                            "afs",
                                                            "beegfs",
                                                            "ceph",
                                                            "cifs",
                                                            "fuse.ceph-fuse",
                                                            "fuse.glusterfs",
                                                            "fuse.juicefs",
                                                            "fuse.rclone",
                                                            "fuse.sshfs",
                                                            "gfs2",
                                                            "lustre",
                                                            "nfs",
                                                            "nfs4",
                                                            "ocfs2",
                                                            "smb3"};
constexpr int kMaxDepth = 64;  ///< of a measurement; each level holds a descriptor
/// Docker has copied an image's files into a new volume within this time.
constexpr int64_t kVolumeFillsMs = 60'000;
constexpr int64_t kMaxComparedBytes = 256'000'000;

using Folder = std::unique_ptr<DIR, int (*)(DIR*)>;

/// The kernel writes a space as `\040`.
std::string unescaped(std::string_view text) {
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '\\' && i + 3 < text.size()) {
      out += static_cast<char>((text[i + 1] - '0') * 64 + (text[i + 2] - '0') * 8 +
                               (text[i + 3] - '0'));
      i += 3;
    } else {
      out += text[i];
    }
  }
  return out;
}

std::string contents(const char* path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

std::string_view below(std::string_view path, const MountEntry& mount) {
  return mount.point == "/" ? path : path.substr(mount.point.size());
}

/// Where the path lies in its device.
std::string place_of(std::string_view path, const MountEntry& mount) {
  return mount.device + (mount.root == "/" ? "" : mount.root) + std::string(below(path, mount));
}

Folder open_folder(int parent, const char* name, int flags) {
  const int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | flags);
  // A new access time would wake an idle disk.
  if (fd >= 0) (void)fcntl(fd, F_SETFL, O_NOATIME);
  DIR* folder = fd < 0 ? nullptr : fdopendir(fd);
  if (fd >= 0 && folder == nullptr) close(fd);
  return {folder, closedir};
}

/// Null after the last. A fresh ext4 file system has `lost+found`, which is no data.
const char* next_name(const Folder& folder) {
  while (const dirent* entry = readdir(folder.get())) {
    const std::string_view name = entry->d_name;
    if (name != "." && name != ".." && name != "lost+found") return entry->d_name;
  }
  return nullptr;
}

int64_t milliseconds_of(const timespec& time) {
  constexpr int64_t kLatest = int64_t{1} << 50;  // a file can have any time
  return std::clamp<int64_t>(time.tv_sec, 0, kLatest) * 1000 + time.tv_nsec / 1'000'000;
}

/// Files from an image keep its modification times, which are from before the volume's creation.
/// Docker also creates folders and empty files there, for other mounts.
void note_change(const struct stat& info, WallTime created, StorageFacts& out) {
  if (!S_ISREG(info.st_mode) && !S_ISLNK(info.st_mode)) return;
  const int64_t changed = milliseconds_of(info.st_ctim);
  out.changed.ms = std::max(out.changed.ms, changed);
  if (info.st_size != 0 &&
      (changed > created.ms + kVolumeFillsMs || milliseconds_of(info.st_mtim) >= created.ms))
    out.written = true;
}

void count(const struct stat& info, StorageFacts& out) {
  if (!S_ISDIR(info.st_mode))
    out.bytes += std::min<int64_t>(info.st_size, int64_t{info.st_blocks} * 512);
  out.modified.ms = std::max(out.modified.ms, milliseconds_of(info.st_mtim));
}

/// Follows no link and enters no other file system.
void measure(const Folder& folder, dev_t device, int depth, Instant until, WallTime created,
             StorageFacts& out) {
  while (const char* name = next_name(folder)) {
    if (depth > kMaxDepth || read_now().mono >= until) {
      out.partial = true;
      return;
    }
    struct stat info {};
    if (fstatat(dirfd(folder.get()), name, &info, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT) != 0)
      continue;
    if (info.st_dev != device) {
      // A Btrfs subvolume is in no list of mounts.
      if (S_ISDIR(info.st_mode) && out.disk.inner_mount.empty()) out.disk.inner_mount = name;
      continue;
    }
    count(info, out);
    note_change(info, created, out);
    if (!S_ISDIR(info.st_mode)) continue;
    const bool had_mount = !out.disk.inner_mount.empty();
    if (const Folder inner = open_folder(dirfd(folder.get()), name, O_NOFOLLOW))
      measure(inner, device, depth + 1, until, created, out);
    if (!had_mount && !out.disk.inner_mount.empty())
      out.disk.inner_mount.insert(0, name + std::string("/"));
  }
}

/// Hashes files by their names and bytes, and not by their times, owners or order. A method gives
/// nothing if a file cannot be read, or the time is over.
class ContentHasher {
 public:
  explicit ContentHasher(Instant until) : until_(until) {}

  /// `seed` stands for its path. A folder without files gives 0.
  std::optional<uint64_t> of(int parent, const char* name, uint64_t seed, int depth) {
    const bool top = depth == 0;
    struct stat info {};
    if (depth > kMaxDepth || read_now().mono >= until_ ||
        fstatat(parent, name, &info, top ? 0 : AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT) != 0)
      return std::nullopt;
    seed = hash_combine(seed, info.st_mode & S_IFMT);
    const int flags = top ? 0 : O_NOFOLLOW;
    if (S_ISDIR(info.st_mode)) return of_folder(open_folder(parent, name, flags), seed, depth);
    if (S_ISREG(info.st_mode)) return of_file(parent, name, flags, seed);
    if (!S_ISLNK(info.st_mode)) return seed;
    const ssize_t size = readlinkat(parent, name, buffer_.data(), PATH_MAX);
    return size < 0 ? std::nullopt : std::optional(with_buffer(size, seed));
  }

 private:
  std::optional<uint64_t> of_folder(const Folder& folder, uint64_t seed, int depth) {
    if (!folder) return std::nullopt;
    std::vector<std::string> names;
    errno = 0;
    while (const char* name = next_name(folder)) names.emplace_back(name);
    if (errno != 0) return std::nullopt;
    // Clones of one commit differ in it. Without a working tree, it is the data.
    if (names.size() > 1) std::erase(names, ".git");
    uint64_t sum = 0;
    for (const std::string& name : names) {
      const auto one = of(dirfd(folder.get()), name.c_str(), stable_hash(name, seed), depth + 1);
      if (!one) return std::nullopt;
      sum += *one;
    }
    return sum;
  }

  std::optional<uint64_t> of_file(int parent, const char* name, int flags, uint64_t hash) {
    // It may have become a pipe since.
    const int fd = openat(parent, name, O_RDONLY | O_CLOEXEC | O_NONBLOCK | flags);
    if (fd < 0) return std::nullopt;
    (void)fcntl(fd, F_SETFL, O_NONBLOCK | O_NOATIME);
    ssize_t size = 0;
    while ((size = read(fd, buffer_.data(), buffer_.size())) > 0 && read_now().mono < until_)
      hash = with_buffer(size, hash);
    close(fd);
    return size == 0 ? std::optional(hash) : std::nullopt;
  }

  [[nodiscard]] uint64_t with_buffer(ssize_t size, uint64_t seed) const {
    return stable_hash(std::string_view(buffer_.data(), static_cast<size_t>(size)), seed);
  }

  Instant until_;
  std::vector<char> buffer_ = std::vector<char>(size_t{256} * 1024);
};

Presence presence_of(const std::string& path, struct stat& info) {
  if (stat(path.c_str(), &info) != 0) {
    if (errno == ENOENT || errno == ENOTDIR) return Presence::kMissing;
    return errno == EACCES || errno == EPERM ? Presence::kAssumed : Presence::kSlow;
  }
  if (!S_ISDIR(info.st_mode)) return Presence::kFile;
  if (holds_only_standbys(path)) return Presence::kEmpty;
  const Folder folder = open_folder(AT_FDCWD, path.c_str(), 0);
  // A folder that cannot be read may hold data, as on an NFS share that squashes root.
  errno = 0;
  return !folder || next_name(folder) != nullptr || errno != 0 ? Presence::kData : Presence::kEmpty;
}

/// The first mount of another device below `folder`, relative to it.
std::string mount_inside(const std::string& folder, const std::string& device) {
  const std::string mountinfo = contents("/proc/self/mountinfo");
  std::istringstream lines(mountinfo);
  for (std::string skipped, point;
       std::getline(lines >> skipped >> skipped >> skipped >> skipped >> point, skipped);) {
    point = unescaped(point);
    if (std::error_code failed; point.starts_with(folder + "/") &&
                                mount_of(point, mountinfo).device != device &&
                                !std::filesystem::is_regular_file(point, failed))
      return point.substr(folder.size() + 1);
  }
  return {};
}

ItemDisk disk_of(const MountEntry& mount) {
  constexpr std::string_view kMmcMajor = "179:";
  ItemDisk out{mount.type, mount.device};
  out.sd_card = mount.device.starts_with(kMmcMajor) || mount.source.starts_with("/dev/mmcblk");
  if (struct statvfs disk{}; statvfs(mount.point.c_str(), &disk) == 0)
    out.free_bytes = static_cast<int64_t>(uint64_t{disk.f_bavail} * disk.f_frsize);
  return out;
}

/// The file or folder with the lowest inode in it, which tends to stay. 0: it has none.
uint64_t first_entry_of(const std::string& path) {
  std::pair<uint64_t, uint64_t> first{UINT64_MAX, 0};
  if (const Folder folder = open_folder(AT_FDCWD, path.c_str(), 0))
    while (const dirent* entry = readdir(folder.get()))
      if (const std::string_view name = entry->d_name;
          !name.starts_with('.') && name != "lost+found")
        first = std::min(first, {entry->d_ino, hash_combine(entry->d_ino, stable_hash(name))});
  return first.second;
}

/// The inode alone would not do, since the tops of all file systems of one type have the same.
uint64_t share_id(const std::string& path, const MountEntry& mount, const struct stat& info) {
  // Clients of a cluster file system name any of its servers.
  const bool cluster =
      mount.type.ends_with("glusterfs") || mount.type.find("ceph") != std::string::npos;
  const std::string source =
      cluster ? mount.source.substr(mount.source.rfind(':') + 1) : mount.source;
  uint64_t id = hash_combine(info.st_ino, stable_hash(cluster ? clean_path(source) : source));
  // Their source is only a tag, which two hypervisors may give to their own disks.
  if (mount.type == "virtiofs" || mount.type == "9p") {
    struct statx born {};
    (void)statx(AT_FDCWD, path.c_str(), 0, STATX_BTIME, &born);
    id = hash_combine(hash_combine(id, first_entry_of(path)),
                      static_cast<uint64_t>(born.stx_btime.tv_sec));
  }
  return (id >> 1) | 1;
}

}  // namespace

MountEntry mount_of(std::string_view path, std::string_view mountinfo) {
  struct Line {
    std::string id;
    std::string parent;
    MountEntry mount;
  };
  std::vector<Line> above;
  std::istringstream lines{std::string(mountinfo)};
  for (std::string text; std::getline(lines, text);) {
    std::istringstream fields(text);
    Line line;
    MountEntry& one = line.mount;
    fields >> line.id >> line.parent >> one.device >> one.root >> one.point;
    one.point = unescaped(one.point);
    if (one.point.empty() || !path.starts_with(one.point) ||
        (one.point != "/" && path.size() != one.point.size() && path[one.point.size()] != '/'))
      continue;
    for (std::string skipped; fields >> skipped && skipped != "-";) {
    }
    fields >> one.type >> one.source;
    one.root = unescaped(one.root);
    above.push_back(std::move(line));
  }
  // As the kernel walks the path: the mount that it meets first hides the parent's deeper ones.
  const Line* at = nullptr;
  for (size_t step = 0; step < above.size(); ++step) {
    const Line* next = nullptr;
    for (const Line& line : above) {
      const bool top =
          line.parent == line.id || std::ranges::count(above, line.parent, &Line::id) == 0;
      const bool child = at == nullptr ? top : !top && line.parent == at->id;
      if (child && (next == nullptr || line.mount.point.size() <= next->mount.point.size()))
        next = &line;
    }
    if (next == nullptr) break;
    at = next;
  }
  return at == nullptr ? MountEntry{} : at->mount;
}

bool has_mounted(uint32_t pid, const std::string& source, const std::string& target) {
  const std::string table = "/proc/" + std::to_string(pid) + "/mountinfo";
  const MountEntry inside = mount_of(target, contents(table.c_str()));
  const MountEntry outside = mount_of(source, contents("/proc/1/mountinfo"));
  return !inside.point.empty() && !outside.point.empty() &&
         place_of(target, inside) == place_of(source, outside);
}

StorageFacts survey_path(const std::string& path, Duration budget, bool compare) {
  const Instant until = read_now().mono + budget;
  struct stat info {};
  StorageFacts out{presence_of(path, info)};
  if (out.presence == Presence::kSlow) return out;

  std::error_code failed;
  std::string real = std::filesystem::weakly_canonical(path, failed).string();
  if (failed) real = path;
  const MountEntry own = mount_of(real, contents("/proc/self/mountinfo"));
  const MountEntry hosts = mount_of(real, contents("/proc/1/mountinfo"));
  if (!hosts.point.empty() && !own.point.empty() && place_of(real, own) != place_of(real, hosts))
    return {Presence::kAssumed};
  out.mount = hosts.point.empty() ? own.point : hosts.point;
  const bool folder = out.presence == Presence::kData || out.presence == Presence::kEmpty;
  if (out.presence == Presence::kData) out.inode = info.st_ino & INT64_MAX;
  if (folder && std::ranges::find(kNetworkTypes, own.type) != kNetworkTypes.end())
    out.presence = Presence::kShared;
  if ((folder || S_ISREG(info.st_mode)) && network_file_system(own.type))
    out.share_id = share_id(real, own, info);

  if (budget > Duration{}) out.disk = disk_of(own);
  if (budget <= Duration{} || out.presence == Presence::kShared ||
      (!folder && out.presence != Presence::kFile))
    return out;
  out.bytes = 0;
  out.disk.inner_mount = mount_inside(real, own.device);
  count(info, out);
  if (folder) {
    // Docker creates a volume's folder in one that it does not change afterwards.
    struct stat parent {};
    (void)stat(std::filesystem::path(real).parent_path().c_str(), &parent);
    if (const Folder top = open_folder(AT_FDCWD, path.c_str(), 0))
      measure(top, info.st_dev, 0, until, {milliseconds_of(parent.st_mtim)}, out);
    else
      out.partial = true;
  }
  if (compare && !out.partial && out.bytes <= kMaxComparedBytes && out.disk.inner_mount.empty())
    if (const auto hash = ContentHasher(until).of(AT_FDCWD, path.c_str(), 0, 0))
      out.content = (*hash >> 1) | 1;
  return out;
}

}  // namespace kith
