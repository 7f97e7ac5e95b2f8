#pragma once

// What running containers really have mounted. A bind mount stays with its inode, whatever happens
// to the path on the host.

#include <optional>
#include <string>
#include <vector>

#include "copier/tree/root.h"

namespace kith::copier {

struct MountedTree {
  bool found = false;
  bool writable = false;
  /// Where the host has it now. Empty if another mount hides it, or if the file has no name.
  std::string path = {};
  Root file = {};  ///< a single file, opened through the container: it may have no other name
};

/// Looks among the mounts of a process, and the folders above their sources, for the file or folder
/// with that `inode_of`, on the file system that the host has at the mount point `disk`. A deleted
/// folder is not found.
[[nodiscard]] MountedTree find_mounted(int pid, const std::string& disk, const std::string& inode);

struct MountedFile {
  std::string point;  ///< in the container, without the leading slash
  uint64_t inode = 0;
  std::string identity;  ///< its `inode_of`
};
struct MountedFiles {
  std::string layer;  ///< the folder of the container's writable layer; empty without overlayfs
  std::vector<MountedFile> files;
};
/// The regular files of local disks that a process has mounted alone, for writing. Nothing if it
/// has ended.
[[nodiscard]] std::optional<MountedFiles> files_mounted_by(int pid);

/// Where the file or folder with that `inode_of` is, if one name in the `path` that it had was
/// changed. Empty if it was moved to another folder, or deleted.
[[nodiscard]] std::string find_renamed(const std::string& path, const std::string& inode);

struct MountPlace {
  std::string file_system;  ///< as it was named to `mount`: a device, or a dataset
  std::string path;         ///< relative to the top of that
};
/// Of an open folder. None unless it was opened through a mount of this process.
[[nodiscard]] std::optional<MountPlace> place_in_file_system(int folder);

/// The mount points of this process that lie in the folder, relative to it.
[[nodiscard]] std::vector<std::string> mounts_inside(const std::string& folder);

}  // namespace kith::copier
