#include "copier/tree/files.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <memory>
#include <system_error>

#include "base/escape.h"

namespace kith::copier {
namespace {

constexpr int kFolderFlags = O_RDONLY | O_DIRECTORY | O_CLOEXEC;

/// Only a file's owner, or root, may leave its access time alone.
Fd open_quietly(int parent, const char* name, int flags) {
  const int fd = openat(parent, name, flags | O_NOATIME);
  return Fd(fd >= 0 || errno != EPERM ? fd : openat(parent, name, flags));
}

}  // namespace

std::string parent_of(const std::string& path) {
  const std::string parent = split_path(path).first;
  return parent.empty() ? "/" : parent;
}

Status at_path(const std::string& path, Status status) {
  if (status) return status;
  return fail(status.error().code, escape_controls("/" + path) + ": " + status.error().message);
}

Fd::~Fd() {
  const int before = errno;
  if (fd_ >= 0) close(fd_);
  errno = before;
}

tl::unexpected<Error> errno_fault(std::string_view doing, std::string_view path) {
  const int number = errno;
  const ErrorCode code = number == ENOSPC || number == EDQUOT ? ErrorCode::kTooLarge
                         : number == ENOENT                   ? ErrorCode::kNotFound
                                                              : ErrorCode::kFailed;
  return fail(code, "cannot " + std::string(doing) + " " + escape_controls(path) + ": " +
                        std::generic_category().message(number));
}

Result<Fd> open_root(const std::string& path) {
  Fd fd = open_quietly(AT_FDCWD, path.c_str(), kFolderFlags);
  if (!fd) return errno_fault("open", path);
  return fd;
}

Fd open_folder(int parent, const std::string& name) {
  return open_quietly(parent, name.c_str(), kFolderFlags | O_NOFOLLOW);
}

Fd open_beneath(int root, std::string_view path) {
  Fd at = open_folder(root, ".");
  while (at && !path.empty()) {
    const std::string_view name = path.substr(0, path.find('/'));
    path.remove_prefix(std::min(path.size(), name.size() + 1));
    at = open_folder(at.get(), std::string(name));
  }
  return at;
}

Result<Fd> make_beneath(int root, std::string_view path) {
  Fd at = open_folder(root, ".");
  if (!at) return errno_fault("open", "the top folder");
  while (!path.empty()) {
    const std::string name(path.substr(0, path.find('/')));
    path.remove_prefix(std::min(path.size(), name.size() + 1));
    Fd found = open_folder(at.get(), name);
    if (!found) {
      if (errno != ENOENT && errno != ENOTDIR && errno != ELOOP) return errno_fault("open", name);
      if ((unlinkat(at.get(), name.c_str(), 0) != 0 && errno != ENOENT) ||
          mkdirat(at.get(), name.c_str(), 0700) != 0 || !(found = open_folder(at.get(), name)))
        return errno_fault("create", name);
    }
    at = std::move(found);
  }
  return at;
}

Fd open_file(int parent, const std::string& name, int flags) {
  return open_quietly(parent, name.c_str(),
                      O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC | flags);
}

std::pair<std::string, std::string> split_path(std::string_view path) {
  const size_t slash = path.rfind('/');
  if (slash == std::string_view::npos) return {"", std::string(path)};
  return {std::string(path.substr(0, slash)), std::string(path.substr(slash + 1))};
}

std::string join_path(const std::string& folder, std::string_view name) {
  return (folder.empty() ? std::string() : folder + "/").append(name);
}

Status each_name(int folder, const std::function<Status(const char*)>& each) {
  const int own = fcntl(open_folder(folder, ".").get(), F_DUPFD_CLOEXEC, 0);
  const std::unique_ptr<DIR, int (*)(DIR*)> names(own < 0 ? nullptr : fdopendir(own), closedir);
  if (!names) return errno_fault("list", "a folder");
  while (true) {
    errno = 0;
    const dirent* entry = readdir(names.get());
    if (entry == nullptr) return errno == 0 ? Status{} : errno_fault("list", "a folder");
    const std::string_view name = entry->d_name;
    if (name == "." || name == "..") continue;
    if (Status done = each(entry->d_name); !done) return done;
  }
}

bool has_entries(const std::string& path) {
  const auto folder = open_root(path);
  if (!folder) return folder.error().code != ErrorCode::kNotFound;
  return !each_name(folder->get(), [](const char*) -> Status { return fail("one"); });
}

Status remove_tree(int parent, const std::string& name) {
  if (unlinkat(parent, name.c_str(), 0) == 0 || errno == ENOENT) return {};
  if (errno != EISDIR) return errno_fault("remove", name);
  // This fails with EBUSY at a mount point, before anything in it is touched.
  while (unlinkat(parent, name.c_str(), AT_REMOVEDIR) != 0) {
    if (errno != ENOTEMPTY && errno != EEXIST) return errno_fault("remove", name);
    const Fd folder = open_folder(parent, name);
    if (!folder) return errno_fault("open", name);
    if (Status emptied = each_name(
            folder.get(), [&](const char* inner) { return remove_tree(folder.get(), inner); });
        !emptied)
      return emptied;
  }
  return {};
}

Status remove_tree(const std::string& path) {
  const auto parent = open_root(parent_of(path));
  if (!parent) return parent.error().code == ErrorCode::kNotFound ? Status{} : fail(parent.error());
  return remove_tree(parent->get(), split_path(path).second);
}

Result<size_t> read_at(int fd, std::span<uint8_t> into, uint64_t offset) {
  size_t done = 0;
  while (done < into.size()) {
    const ssize_t got =
        pread(fd, into.data() + done, into.size() - done, static_cast<off_t>(offset + done));
    if (got == 0) break;
    if (got < 0 && errno != EINTR) return errno_fault("read", "a file");
    done += static_cast<size_t>(std::max<ssize_t>(got, 0));
  }
  return done;
}

Status write_at(int fd, ByteView bytes, uint64_t offset) {
  for (size_t done = 0; done < bytes.size();) {
    const ssize_t put =
        pwrite(fd, bytes.data() + done, bytes.size() - done, static_cast<off_t>(offset + done));
    if (put < 0 && errno != EINTR) return errno_fault("write", "a file");
    done += static_cast<size_t>(std::max<ssize_t>(put, 0));
  }
  return {};
}

Result<std::string> read_file(const std::string& path) {
  const Fd fd(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!fd) return errno_fault("read", path);
  std::string text;
  std::array<char, 4096> piece{};
  for (ssize_t got = 0; (got = read(fd.get(), piece.data(), piece.size())) != 0;) {
    if (got < 0 && errno != EINTR) return errno_fault("read", path);
    text.append(piece.data(), static_cast<size_t>(std::max<ssize_t>(got, 0)));
  }
  return text;
}

Status replace_file(const std::string& path, std::string_view text) {
  const std::string draft = path + ".new";
  const Fd fd(open(draft.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
  if (!fd || !write_at(fd.get(), as_bytes(text), 0) || fsync(fd.get()) != 0 ||
      rename(draft.c_str(), path.c_str()) != 0)
    return errno_fault("write", path);
  return sync_folder(parent_of(path));
}

Status sync_folder(const std::string& path) {
  const auto folder = open_root(path);
  if (!folder) return fail(folder.error());
  return fsync(folder->get()) == 0 ? Status{} : errno_fault("sync", path);
}

Status move_folder(const std::string& from, const std::string& to) {
  if (rename(from.c_str(), to.c_str()) != 0) return errno_fault("rename " + from + " to", to);
  if (Status synced = sync_folder(parent_of(to)); !synced) return synced;
  return sync_folder(parent_of(from));
}

std::string identity_of(const std::string& path) {
  return path.empty() ? "" : inode_of(AT_FDCWD, path + "/");
}

std::string inode_of(int parent, const std::string& name) {
  struct statx info {};
  if (statx(parent, name.c_str(), AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH,
            STATX_INO | STATX_BTIME | STATX_TYPE, &info) != 0 ||
      (!S_ISDIR(info.stx_mode) && !S_ISREG(info.stx_mode)))
    return {};
  // Device numbers change between boots, and inode numbers are used again.
  const bool born = (info.stx_mask & STATX_BTIME) != 0;
  return std::to_string(info.stx_ino) + (born ? "." + std::to_string(info.stx_btime.tv_sec) + "." +
                                                    std::to_string(info.stx_btime.tv_nsec)
                                              : "");
}

Status write_zeros(int fd, uint64_t offset, uint64_t length) {
  if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(offset),
                static_cast<off_t>(length)) == 0)
    return {};
  if (errno != EOPNOTSUPP || length > 1 << 20) return errno_fault("make a hole in", "it");
  return write_at(fd, Bytes(static_cast<size_t>(length)), offset);
}

int64_t bulk_margin(int fd) {
  return std::min(int64_t{64} << 20, disk_bytes(fd) / 50);
}

int64_t bulk_bytes(int fd) {
  return std::max<int64_t>(0, usable_bytes(fd) - bulk_margin(fd));
}

int64_t usable_bytes(int fd) {
  constexpr int64_t kMostSpared = int64_t{256} << 20;
  struct statfs info {};
  if (fstatfs(fd, &info) != 0) return 0;
  const auto bytes = [&](uint64_t blocks) { return static_cast<int64_t>(blocks) * info.f_bsize; };
  return std::max<int64_t>(0,
                           bytes(info.f_bavail) - std::min(kMostSpared, bytes(info.f_blocks) / 20));
}

int64_t disk_bytes(int fd) {
  struct statfs info {};
  return fstatfs(fd, &info) == 0 ? static_cast<int64_t>(info.f_blocks) * info.f_bsize : 0;
}

FileSystem file_system_of(int fd) {
  constexpr uint32_t kZfsMagic = 0x2fc12fc1;
  struct statfs info {};
  if (fstatfs(fd, &info) != 0) return FileSystem::kOther;
  switch (static_cast<uint32_t>(info.f_type)) {
    case EXT4_SUPER_MAGIC:
    case XFS_SUPER_MAGIC:
    case BTRFS_SUPER_MAGIC:
      return FileSystem::kTested;
    case kZfsMagic:
      return FileSystem::kZfs;
    case FUSE_SUPER_MAGIC:
      return FileSystem::kFuse;
    case NFS_SUPER_MAGIC:
    case CIFS_SUPER_MAGIC:
    case SMB2_SUPER_MAGIC:
    case CEPH_SUPER_MAGIC:
    case V9FS_MAGIC:
      return FileSystem::kNetwork;
    default:
      return FileSystem::kOther;
  }
}

Status check_file_system(int fd, const std::string& path, bool in_use) {
  const FileSystem kind = file_system_of(fd);
  if (kind == FileSystem::kNetwork)
    return fail(ErrorCode::kInvalid, path +
                                         " is on a network file system, which kith does not copy. "
                                         "Mount it on the other hosts too");
  if (kind == FileSystem::kTested || kind == FileSystem::kZfs || !in_use) return {};
  return fail(ErrorCode::kInvalid,
              path +
                  " is not on ext4, XFS, Btrfs or ZFS. On other file systems kith keeps no standby "
                  "copies, and exports only data that no container writes to. `kith move` works");
}

Result<Fd> lock_file(const std::string& path) {
  Fd fd(open(path.c_str(), O_RDONLY | O_CREAT | O_CLOEXEC, 0600));
  while (fd && flock(fd.get(), LOCK_EX) != 0)
    if (errno != EINTR) return errno_fault("lock", path);
  if (!fd) return errno_fault("lock", path);
  return fd;
}

}  // namespace kith::copier
