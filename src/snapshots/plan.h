#pragma once

// Which data a snapshot holds, and which host reads each piece: docs/design/snapshots.md.

#include <string>
#include <vector>

#include "failover/policy.h"
#include "snapshots/layout.h"

namespace kith {

/// A read-only mount up to this size counts as configuration.
constexpr int64_t kMaxReadOnlyBytes = 10'000'000;

/// What one host stores. No item lies inside another.
struct PlannedPart {
  NodeId host = {};
  std::string host_name = {};
  std::vector<StorageItem> items = {};
  std::vector<StorageItem> live = {};       ///< of `items`
  std::vector<StorageItem> if_small = {};   ///< beside `items`: read-only mounts
  std::vector<SlotVolume> anonymous = {};   ///< of `items`
  std::vector<StorageItem> read_only = {};  ///< of all: a restore spares these where they exist
  std::vector<std::string> excluded = {};   ///< by the labels: see exclusions.h
  std::vector<StorageItem> if_local = {};   ///< beside `items`: of the projects that stay behind
};

/// An anonymous volume that a host's engine has.
struct FoundVolume {
  SlotVolume volume;
  std::string service_id;
  NodeId host;
};

struct SnapshotView {
  const StorageView& storage;
  const StoragePlan& plan;
  Quorum quorum = Quorum::kMajority;
  std::string project = {};
  std::vector<const ServiceDoc*> services = {};  ///< of the project
  std::vector<TaskRecord> tasks = {};            ///< as ClusterReader::tasks
  std::vector<FoundVolume> found = {};           ///< needed only for slots that do not run
  std::string repository_folder = {};
};

struct SnapshotPlan {
  NodeId actor = {};                    ///< takes a scheduled snapshot, or records the obstacle
  std::vector<PlannedPart> parts = {};  ///< at least one, unless there is an obstacle
  std::vector<std::string> left_out = {};
  bool gaps = false;          ///< some of that is only out of reach
  std::string obstacle = {};  ///< why no good snapshot can be taken now
  std::string down = {};      ///< the name of the host that is the obstacle
};
[[nodiscard]] SnapshotPlan plan_snapshot(const SnapshotView& view);

/// Asks a host for its part.
struct PartOrder {
  SnapshotRun run;
  uint32_t index = 1;
  std::string repository_id;
  PlannedPart part;
  std::vector<std::string> left_out;
  bool gaps = false;
};
[[nodiscard]] std::string to_json(const PartOrder& order);
[[nodiscard]] Result<PartOrder> part_order_from_json(std::string_view json);

}  // namespace kith
