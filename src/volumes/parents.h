#pragma once

// The folders and mounts above a copy or a project file.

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
[[nodiscard]] ParentFolders parents_of(const std::vector<StorageItem>& items);

/// Fails if the folder for `path` seems to be on a disk that is not mounted.
[[nodiscard]] Status check_parents(const std::string& path, const ParentFolders& source);
/// Creates the missing folders above `path` as `source` has them. If only the source's outer
/// folders keep other users out, the first new one does. Durable when it returns.
[[nodiscard]] Status make_parents(const std::string& path, const ParentFolders& source);
/// Whether other users would reach `path` on this host, even after `make_parents`, and not on the
/// source.
[[nodiscard]] bool is_exposed(const std::string& path, const ParentFolders& source);

}  // namespace kith::volumes
