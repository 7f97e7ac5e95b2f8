#pragma once

// What snapshots and restores ask of this host's copier: docs/design/volumes.md.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "state/file_bundle.h"
#include "state/storage.h"

namespace kith {

/// Of one checkpoint or replacement. An op names its tree in one byte.
constexpr size_t kMaxDataItems = 255;
/// Of a checkpoint's name and a replacement's ID, which consist of letters, digits and `_.-`.
constexpr size_t kMaxDataName = 100;
/// In an item that is a mount point, this folder holds staged and kept data. No copy includes it.
constexpr std::string_view kRestoreFolder = ".kith-restore";
/// Begins the id of a KeptCopy that a restore has replaced.
constexpr std::string_view kReplacedCopyPrefix = "replaced-";

/// The content of a volume, folder or single file, in a folder of this host.
struct DataTree {
  StorageItem item;
  /// Always a folder, with the owner and mode of the item. It holds a single file as `file`.
  std::string path = {};
  bool file = false;
  bool live = false;                               ///< `path` is the item itself, and no copy
  int64_t files = 0;                               ///< all names that are no folders
  int64_t bytes = 0;                               ///< without holes, and linked files once
  std::map<std::string, std::string> labels = {};  ///< of a Docker volume
  ParentFolders parents = {};                      ///< of a path, to create those that are missing
};

struct CheckpointOrder {
  std::string name;
  std::vector<StorageItem> items;  ///< none lies inside another
  /// Those of `items` that are only checked and measured. A single file is copied anyway.
  std::vector<StorageItem> live = {};
};

struct Checkpoint {
  /// In the order of the items, without sockets and devices, and without items that are missing
  /// and that no task has used on any host.
  std::vector<DataTree> trees;
  WallTime taken = {};
  Duration pause{};  ///< the longest for which containers were frozen
};

}  // namespace kith
