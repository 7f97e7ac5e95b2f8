#pragma once

// What running containers really have mounted. A bind mount stays with its inode, whatever happens
// to the path on the host.

#include <string>
#include <vector>

#include "volumes/tree/root.h"

namespace kith::volumes {

struct MountedTree {
  bool found = false;
  bool writable = false;
  /// Where the host has the folder now. Empty for a single file, and if another mount hides it.
  std::string path = {};
  Root file = {};  ///< a single file, opened through the container: it may have no other name
};

/// Looks among the mounts of a process for the file or folder with that `inode_of`, on the file
/// system that the host has at the mount point `disk`. A deleted folder is not found.
[[nodiscard]] MountedTree find_mounted(int pid, const std::string& disk, const std::string& inode);

/// The mount points of this process that lie in the folder, relative to it.
[[nodiscard]] std::vector<std::string> mounts_inside(const std::string& folder);

}  // namespace kith::volumes
