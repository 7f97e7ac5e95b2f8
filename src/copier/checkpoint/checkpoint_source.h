#pragma once

// What a checkpoint is taken of, and what of that it cannot or must not hold.

#include "copier/checkpoint/busy_files.h"
#include "copier/copy_host.h"

namespace kith::copier {

/// Where containers find it; empty if there is nothing to save. Fills in `tree`.
[[nodiscard]] Result<std::string> find_source(CopyHost& host, DataTree& tree,
                                              const Expectation& expected);

/// For Root::omits.
[[nodiscard]] std::function<bool(const std::string&)> omission_of(const DataTree& tree);

struct SourceSurvey {
  int64_t names = 0;
  int64_t files = 0;
  int64_t bytes = 0;         ///< as in DataTree
  int64_t needed_bytes = 0;  ///< of the files that must be copied
  std::pair<int64_t, std::string> largest_needed = {};
  std::vector<std::string> repositories = {};  ///< paths of folders, which are not counted
  bool has_layers = false;                     ///< see `marks_layer`
};
/// `keys`: as in CheckpointOrder.
[[nodiscard]] Result<SourceSurvey> survey_source(Root root, const BusyFiles& busy,
                                                 const std::vector<std::string>& keys);

/// The SQLite databases in `tree` whose latest commits are in a container's own file system.
[[nodiscard]] std::vector<std::string> databases_without_log(
    const std::vector<Engine::Container>& running, const DataTree& tree);

}  // namespace kith::copier
