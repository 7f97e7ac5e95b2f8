#pragma once

// The jobs of snapshots and restores between an agent and its copier. The node knows none of them.

#include <map>
#include <string>
#include <vector>

#include "state/data_jobs.h"
#include "state/lineage.h"
#include "state/points.h"

namespace kith::copier {

/// What the cluster knows of an item, and the disk does not show.
struct Expectation {
  bool exists = false;
  bool primary = false;        ///< it has standbys, so the ledger must have it
  std::string unmounted = {};  ///< the mount point that it was last seen under, if that is gone
  std::string newer = {};      ///< the host on which a task has used it since
  bool lost = false;           ///< it was deleted, and no task has used it since
};

struct DataJob {
  enum class Kind : uint8_t {
    kCheckpoint,
    kCancel,
    kRelease,
    kMeasure,
    kDrop,
    kStage,
    kReplace,
    kUnstage,
    kPoints
  };
  uint64_t id = 0;
  Kind kind = Kind::kCheckpoint;
  std::string name = {};  ///< of the checkpoint, or the replacement's ID
  std::vector<DataTree> trees = {};
  std::map<StorageItem, Expectation> expected = {};
  std::vector<std::string> except = {};  ///< of kDrop
  StageOrder stage = {};
  // Of kReplace:
  std::vector<StorageItem> items = {};  ///< the staged ones, and all others of their sets
  CopyRank highest = {};                ///< of any host's copy of those
  Error refusal = {};  ///< if it has a message: the answer, unless the data is in place already
  // Of kCheckpoint and kRelease, as in CheckpointOrder:
  Copying copying = Copying::kBusy;
  std::vector<std::string> keys = {};
  /// Of a unit's checkpoint: the items of each project, and of those that share its data. A part in
  /// trouble is left out whole, as a gap. An item that is in none is a part of its own.
  std::vector<std::vector<StorageItem>> parts = {};
  PointOrder points = {};

  [[nodiscard]] Expectation expectation(const StorageItem& item) const {
    return expected.contains(item) ? expected.at(item) : Expectation{};
  }
};

struct DataJobEnd {
  static constexpr char kPrefix = '!';  ///< of its line
  uint64_t id = 0;
  Error error = {};  ///< without a message: it worked
  Checkpoint checkpoint = {};
  Staging staged = {};
  std::vector<KeptCopy> kept = {};
  std::vector<WorkSpace> work = {};
  PointAnswer points = {};
};

}  // namespace kith::copier
