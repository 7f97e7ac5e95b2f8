#pragma once

// Blocking file operations that follow no symbolic link below the folder they are given.

#include <sys/stat.h>

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "base/bytes.h"
#include "base/result.h"

namespace kith::copier {

class Fd {
 public:
  explicit Fd(int fd = -1) : fd_(fd) {}
  Fd(Fd&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Fd& operator=(Fd&& other) noexcept {
    std::swap(fd_, other.fd_);
    return *this;
  }
  ~Fd();
  explicit operator bool() const { return fd_ >= 0; }
  [[nodiscard]] int get() const { return fd_; }

 private:
  int fd_;
};

/// `cannot <doing> <path>: <errno's words>`. A full disk is kTooLarge, a missing file kNotFound.
[[nodiscard]] tl::unexpected<Error> errno_fault(std::string_view doing, std::string_view path);

/// Puts the path of a name in a tree in front of the error.
[[nodiscard]] Status at_path(const std::string& path, Status status);

/// This one follows links: `path` is the user's or Docker's.
[[nodiscard]] Result<Fd> open_root(const std::string& path);
/// Invalid, with errno, if `name` is no folder.
[[nodiscard]] Fd open_folder(int parent, const std::string& name);
/// `path`: relative, or empty for `root` itself.
[[nodiscard]] Fd open_beneath(int root, std::string_view path);
/// The same, and it creates what is missing, in the place of whatever else has those names.
[[nodiscard]] Result<Fd> make_beneath(int root, std::string_view path);
/// For reading. Invalid, with errno, if that fails.
[[nodiscard]] Fd open_file(int parent, const std::string& name, int flags = 0);

/// `a/b` and `c` of `a/b/c`.
[[nodiscard]] std::pair<std::string, std::string> split_path(std::string_view path);
[[nodiscard]] std::string join_path(const std::string& folder, std::string_view name);
/// Of an absolute path.
[[nodiscard]] std::string parent_of(const std::string& path);

/// Calls `each` for every name but `.` and `..`, until it fails.
[[nodiscard]] Status each_name(int folder, const std::function<Status(const char*)>& each);
[[nodiscard]] bool has_entries(const std::string& path);
/// Succeeds if there is no such name. Fails at a mount point.
[[nodiscard]] Status remove_tree(int parent, const std::string& name);
[[nodiscard]] Status remove_tree(const std::string& path);

/// Returns fewer bytes only at the end of the file.
[[nodiscard]] Result<size_t> read_at(int fd, std::span<uint8_t> into, uint64_t offset);
[[nodiscard]] Status write_at(int fd, ByteView bytes, uint64_t offset);
/// As a hole, where the file system can make one.
[[nodiscard]] Status write_zeros(int fd, uint64_t offset, uint64_t length);
[[nodiscard]] Result<std::string> read_file(const std::string& path);
/// After a crash the file has the old text or the new.
[[nodiscard]] Status replace_file(const std::string& path, std::string_view text);
[[nodiscard]] Status sync_folder(const std::string& path);
/// Durable when it returns. `to` may be an empty folder.
[[nodiscard]] Status move_folder(const std::string& from, const std::string& to);

/// Stays the same through renames and reboots. Empty if there is no such folder.
[[nodiscard]] std::string identity_of(const std::string& path);
/// The same for a folder or a regular file, without following a link. An empty `name` is `parent`.
[[nodiscard]] std::string inode_of(int parent, const std::string& name);
/// What may still be written there, which leaves some room to everything else.
[[nodiscard]] int64_t usable_bytes(int fd);
/// What a large transfer leaves of that, so that the small rounds of other sets go on.
[[nodiscard]] int64_t bulk_margin(int fd);
[[nodiscard]] int64_t bulk_bytes(int fd);
[[nodiscard]] int64_t disk_bytes(int fd);

enum class FileSystem : uint8_t {
  kTested,  ///< its timestamps are known to reveal every write
  kZfs,     ///< they reveal all but stores to mapped pages
  kOther,
  kFuse,  ///< its files can change without a notification
  kNetwork,
};
[[nodiscard]] FileSystem file_system_of(int fd);
/// Fails unless kith can copy it. `in_use`: at one instant, while something writes to it.
[[nodiscard]] Status check_file_system(int fd, const std::string& path, bool in_use);

/// An exclusive lock that other processes see. It ends with the descriptor.
[[nodiscard]] Result<Fd> lock_file(const std::string& path);

}  // namespace kith::copier
