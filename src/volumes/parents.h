#pragma once

// The folders and mounts above a copy or a project file.

#include <sys/stat.h>

#include <optional>
#include <string>

#include "state/file_bundle.h"
#include "state/storage.h"
#include "volumes/trusted_path.h"

namespace kith::volumes {

// These take paths without links.
[[nodiscard]] bool is_mounted(const std::string& point);
/// The mount point that the path is under; empty for `/`.
[[nodiscard]] std::string mount_above(const std::string& path);
/// Nothing is mounted there, and it is empty or missing.
[[nodiscard]] bool is_bare(const std::string& point);
/// Fails if /etc/fstab has a disk for the path that is not mounted.
[[nodiscard]] Status check_fstab(const std::string& path);

[[nodiscard]] ParentFolders parents_of(const std::string& path);
/// With `tops`, `PATH/.` stands for an item that itself keeps other users out, and has only a mode.
[[nodiscard]] ParentFolders parents_of(const std::vector<StorageItem>& items, bool tops);

/// Fails if the folder for `path` seems to be on a disk that is not mounted.
[[nodiscard]] Status check_parents(const std::string& path, const ParentFolders& source);
/// Creates the missing folders above `path` as `source` has them. If only the source's outer
/// folders keep other users out, the first new one does, or else one of `close_parents`. Durable
/// when it returns.
[[nodiscard]] Status make_parents(const std::string& path, const ParentFolders& source);
/// If `path` is exposed, closes a folder above it in which this host has no files of its own.
void close_parents(const std::string& path, const ParentFolders& source);

/// Stands for all the folders above `path` that keep other users out on the source. None: all may
/// pass.
[[nodiscard]] std::optional<ParentFolder> guard_of(const std::string& path,
                                                   const ParentFolders& source);
/// A folder or file that keeps out whom `guard` does, and stays open to its owner and its group.
[[nodiscard]] ParentFolder closed_like(ParentFolder folder, const ParentFolder& guard);
/// Sets the owner, the ACLs and the mode. False, with errno.
[[nodiscard]] bool make_like(const Fd& folder, const ParentFolder& like);

// These give S_IRWXO for other users, and S_IRWXG for the group.
/// Those whom that file or folder of this host keeps out.
[[nodiscard]] mode_t shut_out_by(const struct stat& info);
/// Those whom the folders keep out that really hold `path` on this host.
[[nodiscard]] mode_t shut_out_here(const std::string& path);
/// Those who would reach `path` on this host, and not on the source.
[[nodiscard]] mode_t exposed_to(const std::string& path, const ParentFolders& source);

/// Whether it stays exposed to other users than the group after `make_parents`.
[[nodiscard]] bool is_exposed(const std::string& path, const ParentFolders& source);
/// The `chmod` that ends that. `users`: as from `exposed_to`.
[[nodiscard]] std::string closing_command(const std::string& path, mode_t users);

}  // namespace kith::volumes
