#pragma once

// What kith writes to a restic repository: docs/design/snapshots.md. A snapshot has one part for
// each host with data of the project. A part is a restic snapshot of one folder:
//
//   /kith/PROJECT/contents.json      PartContents
//   /kith/PROJECT/volumes/NAME/
//   /kith/PROJECT/folders/PATH/      a single file is PATH/file
//   /kith/PROJECT/images/KEY.tar     in the first part: local builds, by ImagePin::key
//   /kith/PROJECT/definitions.json   in the first part
//   /kith/PROJECT/files/PATH         in the first part: the project files

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "state/data_jobs.h"

namespace kith {

constexpr uint32_t kSnapshotFormat = 1;
constexpr const char* kContentsFile = "contents.json";
constexpr const char* kDefinitionsFile = "definitions.json";
constexpr uint32_t kMaxSnapshotParts = 64;

/// `/kith/PROJECT`
[[nodiscard]] std::string snapshot_root(std::string_view project);
// Below that:
[[nodiscard]] std::string snapshot_path(const StorageItem& item);
[[nodiscard]] std::string snapshot_image_path(std::string_view key);

struct SlotVolume {
  std::string name;  ///< of the item
  std::string service;
  uint32_t slot = 0;   ///< 0: of a global service
  std::string target;  ///< in the container
};

struct PartContents {
  std::vector<DataTree> trees = {};  ///< without `path`
  std::vector<SlotVolume> anonymous = {};
  std::vector<std::string> images = {};     ///< keys
  std::vector<std::string> left_out = {};   ///< what the project mounts and no part has, and why
  std::vector<StorageItem> read_only = {};  ///< of `trees`: no service of the project writes them

  /// Without the definitions of a protected host.
  [[nodiscard]] std::vector<DataTree> user_trees() const;
};
[[nodiscard]] std::string to_json(const PartContents& contents);
[[nodiscard]] Result<PartContents> part_contents_from_json(std::string_view json);

enum class SnapshotKind : uint8_t { kScheduled, kManual, kDeploy };
[[nodiscard]] std::string_view to_string(SnapshotKind kind);
/// kManual for a word that this version does not know.
[[nodiscard]] SnapshotKind snapshot_kind_from(std::string_view word);

/// What the tags of all parts of one snapshot say.
struct SnapshotRun {
  std::string project;
  std::string series;  ///< identifies the cluster that took it; a restored cluster has a new one
  std::string token;   ///< random
  SnapshotKind kind = SnapshotKind::kManual;
  WallTime at = {};
  uint32_t parts = 1;
};
/// For `restic backup --tag`. `index` counts from 1. A marker is a second, tiny restic snapshot,
/// which is written only once restic has ended the part with status 0.
[[nodiscard]] std::string part_tags(const SnapshotRun& run, uint32_t index, std::string_view node,
                                    bool gaps = false, const std::set<std::string>& lacks = {},
                                    const std::set<std::string>& has = {},
                                    const std::set<std::string>& failing = {});
[[nodiscard]] std::string marker_tags(const SnapshotRun& run, uint32_t index);

struct SnapshotPart {
  uint32_t index = 1;
  std::string restic_id;
  std::string node;  ///< the name of the host that had the data
  int64_t bytes = 0;
};

struct Snapshot {
  std::string id;  ///< restic's short ID of the first part
  SnapshotRun run;
  bool good = false;                      ///< every part is there, with its marker
  std::vector<SnapshotPart> parts = {};   ///< by index
  std::vector<std::string> markers = {};  ///< restic's IDs
  bool gaps = false;                      ///< it lacks something that was out of reach
  std::set<std::string> lacks = {};  ///< of a protected host: the projects that it does not have
  std::set<std::string> has = {};    ///< and those that it has. 0.4.0 did not list them.
  /// Its project, or those of a protected host, if they were not healthy.
  std::set<std::string> failing = {};
  bool health_known = false;  ///< 0.6.0 and earlier did not judge it
};
[[nodiscard]] std::string short_snapshot_id(std::string_view restic_id);
/// From `restic snapshots --json`, oldest first. Leaves out what kith did not write in this format.
[[nodiscard]] Result<std::vector<Snapshot>> read_snapshots(std::string_view json);

}  // namespace kith
