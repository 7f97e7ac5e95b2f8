#pragma once

// The folders and mounts above a copy or a project file.

#include <string>

#include "state/file_bundle.h"
#include "state/storage.h"

namespace kith::volumes {

// These take paths without links.
[[nodiscard]] bool is_mounted(const std::string& point);
/// The mount point that the path is under; empty for `/`.
[[nodiscard]] std::string mount_above(const std::string& path);
/// Nothing is mounted there, and it is empty or missing.
[[nodiscard]] bool is_bare(const std::string& point);
/// Fails if /etc/fstab has a disk for the path that is not mounted.
[[nodiscard]] Status check_fstab(const std::string& path);

/// With links resolved, as far as the path exists.
[[nodiscard]] Result<std::string> resolved(const std::string& path);

[[nodiscard]] ParentFolders parents_of(const std::string& path);
[[nodiscard]] ParentFolders parents_of(const std::vector<StorageItem>& items);

/// Fails if the folder for `path` seems to be on a disk that is not mounted.
[[nodiscard]] Status check_parents(const std::string& path, const ParentFolders& source);
/// Creates the missing folders above `path` as `source` has them. Durable when it returns.
[[nodiscard]] Status make_parents(const std::string& path, const ParentFolders& source);
/// If the source's folders keep other users from `path`, and this host's do not, closes the
/// innermost one to them.
[[nodiscard]] Status guard_parents(const std::string& path, const ParentFolders& source);

}  // namespace kith::volumes
