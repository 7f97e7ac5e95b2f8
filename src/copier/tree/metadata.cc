#include "copier/tree/metadata.h"

#include <fcntl.h>
#include <linux/limits.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <map>
#include <set>

#include "base/escape.h"
#include "copier/tree/files.h"
#include "copier/tree/scratch.h"

namespace kith::copier {
namespace {

/// Each host's policy sets the first, and Docker relabels volumes. XFS repeats ACLs in the others.
bool is_local(std::string_view name) {
  return name == "security.selinux" || name.starts_with("trusted.SGI_ACL_");
}

/// Other file systems store a setting of Btrfs under this prefix, so that it returns with the data.
constexpr std::string_view kForeign = "trusted.kith.";

std::string path_of(const Handle& handle) {
  return "/proc/self/fd/" + std::to_string(handle.fd) + "/" + handle.name;
}

Result<std::set<std::string>> xattr_names(const Handle& handle) {
  const Scratch<char> scratch(XATTR_LIST_MAX);
  const std::span list = scratch.span();
  const auto get = [&](size_t room) {
    return handle.name == nullptr ? flistxattr(handle.fd, list.data(), room)
                                  : llistxattr(path_of(handle).c_str(), list.data(), room);
  };
  // The kernel allocates all the room that it is offered, so ask first whether any is needed.
  ssize_t size = get(0);
  if (size > 0) size = get(list.size());
  if (size < 0 && errno != ENOTSUP) return errno_fault("list", "extended attributes");
  std::set<std::string> names;
  for (ssize_t at = 0; at < size;) {
    const std::string name = &list[static_cast<size_t>(at)];
    at += static_cast<ssize_t>(name.size()) + 1;
    if (!is_local(name)) names.insert(name);
  }
  return names;
}

Status write_xattrs(const Handle& handle, std::string_view wanted, std::string* refused) {
  auto surplus = xattr_names(handle);
  if (!surplus) return fail(surplus.error());
  std::string name;
  for (std::string_view value; next_xattr(wanted, name, value);) {
    const auto set = [&](const std::string& as) {
      surplus->erase(as);
      return (handle.name == nullptr
                  ? fsetxattr(handle.fd, as.c_str(), value.data(), value.size(), 0)
                  : lsetxattr(path_of(handle).c_str(), as.c_str(), value.data(), value.size(),
                              0)) == 0;
    };
    if (set(name) || (name.starts_with("btrfs.") && set(std::string(kForeign) + name))) continue;
    const int cause = errno;
    const auto failed = errno_fault("set the attribute", name);
    // ext4 has one block for a file's attributes, and calls it full as it does the disk.
    const bool unfit = cause == ENOTSUP || cause == E2BIG || cause == ERANGE || cause == EINVAL ||
                       cause == EPERM || (cause == ENOSPC && usable_bytes(handle.fd) > 0);
    if (!unfit || refused == nullptr) return failed;
    *refused = cause == ENOSPC ? "the attribute " + escape_controls(name) + " is too large"
                               : failed.value().message;
  }
  // A new file inherits its folder's default ACL.
  for (const std::string& old : *surplus)
    if ((handle.name == nullptr ? fremovexattr(handle.fd, old.c_str())
                                : lremovexattr(path_of(handle).c_str(), old.c_str())) != 0)
      return errno_fault("remove the attribute", old);
  return {};
}

}  // namespace

Result<Entry> read_entry(const Handle& handle, const struct stat& info) {
  using enum Entry::Kind;
  Entry entry{S_ISDIR(info.st_mode)   ? kFolder
              : S_ISREG(info.st_mode) ? kFile
              : S_ISLNK(info.st_mode) ? kSymlink
              : S_ISCHR(info.st_mode) ? kWhiteout
                                      : kFifo,
              info.st_mode & 07777U,
              info.st_uid,
              info.st_gid,
              info.st_mtim.tv_sec,
              static_cast<uint32_t>(info.st_mtim.tv_nsec)};
  const Scratch<char> scratch(XATTR_SIZE_MAX);
  const std::span buffer = scratch.span();
  if (entry.kind == kFile) entry.size = static_cast<uint64_t>(info.st_size);
  if (entry.kind == kSymlink) {
    const ssize_t size = readlinkat(handle.fd, handle.name, buffer.data(), buffer.size());
    if (size < 0 && errno == EINVAL) errno = ENOENT;  // it was replaced just now
    if (size < 0) return errno_fault("read the link", handle.name);
    entry.target.assign(buffer.data(), static_cast<size_t>(size));
  }
  const auto names = xattr_names(handle);
  if (!names) return fail(names.error());
  std::map<std::string, std::string> stored;
  for (const std::string& name : *names)
    stored[name.starts_with(std::string(kForeign) + "btrfs.") ? name.substr(kForeign.size())
                                                              : name] = name;
  for (const auto& [original, name] : stored) {
    const ssize_t size =
        handle.name == nullptr
            ? fgetxattr(handle.fd, name.c_str(), buffer.data(), buffer.size())
            : lgetxattr(path_of(handle).c_str(), name.c_str(), buffer.data(), buffer.size());
    if (size < 0 && errno != ENODATA) return errno_fault("read the attribute", name);
    if (size >= 0) add_xattr(entry.xattrs, original, {buffer.data(), static_cast<size_t>(size)});
  }
  if (entry.xattrs.size() > kMaxXattrs || entry.size > kMaxFileSize)
    return fail(ErrorCode::kInvalid,
                "it is larger than 1 PiB, or has more than 256 KiB of extended attributes");
  return entry;
}

Status write_metadata(const Handle& handle, const Entry& entry, std::string* refused) {
  const bool open = handle.name == nullptr;
  // In this order: a new owner drops capabilities and setuid, and an ACL changes the mode.
  if ((open ? fchown(handle.fd, entry.uid, entry.gid)
            : fchownat(handle.fd, handle.name, entry.uid, entry.gid, AT_SYMLINK_NOFOLLOW)) != 0)
    return errno_fault("set", "the owner");
  if (Status set = write_xattrs(handle, entry.xattrs, refused); !set) return set;
  if (entry.kind != Entry::Kind::kSymlink &&
      (open ? fchmod(handle.fd, entry.mode) : fchmodat(handle.fd, handle.name, entry.mode, 0)) != 0)
    return errno_fault("set", "the mode");
  const timespec time{static_cast<time_t>(entry.mtime_s), static_cast<long>(entry.mtime_ns)};
  const std::array times = {time, time};
  if ((open ? futimens(handle.fd, times.data())
            : utimensat(handle.fd, handle.name, times.data(), AT_SYMLINK_NOFOLLOW)) != 0)
    return errno_fault("set", "the time");
  return {};
}

}  // namespace kith::copier
