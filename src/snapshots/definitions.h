#pragma once

// What a snapshot holds beside data: src/snapshots/README.md.

#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "state/backup.h"
#include "state/file_bundle.h"
#include "state/image_pin.h"
#include "state/records.h"

namespace kith {

/// Stands for all that is in no stack. No stack can have this name.
constexpr const char* kClusterProject = "_cluster";

/// Of a service, network, secret or config with these labels.
[[nodiscard]] std::string project_of(const std::map<std::string, std::string>& labels);
[[nodiscard]] bool is_stopped(const ServiceSpec& spec);
/// Whether the version before an update serves on: the update has started no container, as when its
/// image is missing, or only ones that have failed beside a healthy task, as with `start-first`.
[[nodiscard]] bool serves_previous_version(const ServiceDoc& doc,
                                           std::span<const TaskRecord> tasks);

struct Definitions {
  /// The documents. It holds secrets in the clear, and relies on restic's encryption.
  std::string json;
  FileTree files;                ///< the project files again, for a reader without kith
  std::vector<ImagePin> builds;  ///< the images that no registry is known to have
};

/// `all` is Cluster::backup at the instant of the data. Fails if that is incomplete. A service
/// for which `serves_previous_version` holds is stored as that version.
[[nodiscard]] Result<Definitions> definitions_of(const BackupSnapshot& all,
                                                 const std::string& project,
                                                 std::span<const TaskRecord> tasks = {});

struct StoredDefinitions {
  Backup documents;
  std::vector<std::string> projects;  ///< all that the cluster had then
};
/// Reads Definitions::json.
[[nodiscard]] Result<StoredDefinitions> read_definitions(std::string_view json);

}  // namespace kith
