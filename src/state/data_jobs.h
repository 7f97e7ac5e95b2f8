#pragma once

// What snapshots and restores ask of this host's copier: docs/design/volumes.md.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "state/file_bundle.h"
#include "state/selection.h"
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
/// The same, if it has only the files that the restore has changed or removed.
constexpr std::string_view kReplacedFilesPrefix = "replaced-files-";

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
  // Of a restore:
  std::string below = {};    ///< only this relative path in the item is replaced
  std::string stored = {};   ///< what restic calls the top of the tree: `/volumes/shop_db`
  std::string present = {};  ///< from the copier: the folder to compare the snapshot with, if any
  std::vector<std::string> excluded = {};  ///< of a checkpoint: each a PathPattern from its top
  Selection pieces = {};  ///< of a restore that leaves some of the item as it is; it has the top

  [[nodiscard]] Selection selection() const { return selection_of(item.name, below, pieces); }
  [[nodiscard]] bool is_whole() const { return below.empty() && pieces.empty(); }
};

// In Staging::notes, where restic's container and the copier meet.
constexpr const char* kListedFile = "listed";      ///< of `restic ls --json`
constexpr const char* kComparedFile = "compared";  ///< of `restic restore --dry-run --json -vv`

struct StageOrder {
  enum class Step : uint8_t {
    /// Gives each tree an empty `path` to fill, unless an undo needs none of its files from the
    /// snapshot. Another call with that ID empties them. kConflict: they are in place already.
    kCreate,
    /// Before they are filled, if any tree is not whole or has `present`. Those are listed.
    kReuse,
    kReview,  ///< after they are filled, and again before they are put in place
    kRecall,  ///< gives the note of the project's last replacement; kNotFound: there is none
  };
  Step step = Step::kCreate;
  std::string project = {};
  std::string note = {};               ///< what an undo has to know, as text
  std::string undoes = {};             ///< the ID of the replacement whose old content returns
  std::vector<std::string> lost = {};  ///< of kReview: restic's paths of the damaged files
  bool filled = false;                 ///< of kReview: restic has just filled the stages
};

struct Staging {
  std::vector<DataTree> trees = {};
  std::string notes = {};  ///< a folder
  bool refill = false;     ///< restic has to fill them again
  bool adds = false;       ///< nothing is in their way, so no container has to stop
  std::string note = {};
};

/// Which files a checkpoint copies. restic reads the others in place. If one of those changes
/// meanwhile, the next attempt takes the next of these.
enum class Copying : uint8_t {
  kBusy,
  kChanged,     ///< also those that have changed since the last checkpoint, which restic has stored
  kRecent,      ///< also those of the last day
  kAllThatFit,  ///< and the checkpoint is deleted on its release
  kAll,         ///< no step of that ladder: Docker cannot use this copier's mounts
};

struct CheckpointOrder {
  std::string name;
  std::vector<StorageItem> items;  ///< none lies inside another
  /// Those of `items` that are only checked and measured. A single file is copied anyway.
  std::vector<StorageItem> live = {};
  std::map<StorageItem, std::vector<std::string>> excluded = {};  ///< as in DataTree
  Copying copying = Copying::kBusy;
  /// The names of the repository's key files. A folder that has one is left out.
  std::vector<std::string> keys = {};
};

struct Checkpoint {
  /// In the order of the items, without sockets and devices, and without items that are missing
  /// and that no task has used on any host.
  std::vector<DataTree> trees;
  WallTime taken = {};
  Duration pause{};  ///< the longest for which containers were frozen
  std::map<StorageItem, std::string> left_out = {};  ///< items or folders in them, and why
  std::vector<std::string> gaps = {};  ///< what the project needs and no tree has, with the fix
  /// Reading a file that is not copied fails, so restic must find it in its parent snapshot.
  bool detached = false;
};

/// Disk that the copier uses for its work.
struct WorkSpace {
  enum class Kind : uint8_t { kCheckpoint, kRestore, kRounds, kOther, kPoints };
  Kind kind = Kind::kOther;
  std::string name = {};  ///< of the checkpoint, or of the item that is being restored
  int64_t bytes = 0;
  bool partial = false;  ///< measuring it took too long
};

}  // namespace kith
