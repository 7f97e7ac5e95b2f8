#pragma once

// Where checkpoints lie, and their removal. A checkpoint is a folder with an entry for each tree:
// a folder, or a link to that on another disk.

#include <set>

#include "copier/copy_host.h"

namespace kith::copier {

constexpr std::string_view kCheckpointPrefix = "checkpoint-";

[[nodiscard]] std::string checkpoint_folder(const CopyHost& host, const std::string& name);
[[nodiscard]] std::string checkpoint_entry(const std::string& folder, const DataTree& tree);
[[nodiscard]] std::string folder_of_entry(const std::string& entry);
/// It has the mount points of the checkpoint's views.
[[nodiscard]] inline std::string views_folder(const std::string& folder) {
  return folder + "/views";
}

/// Cancels the holder that has given a session.
[[nodiscard]] ItemLocks::Hold hold_checkpoint(CopyHost& host, const std::string& name,
                                              Session* session);
[[nodiscard]] Status remove_entry(const std::string& entry);
/// With all views. `except`: the paths of entries.
[[nodiscard]] Status remove_entries(const std::string& folder, const std::set<std::string>& except);
[[nodiscard]] Status drop_checkpoints(CopyHost& host, const std::vector<std::string>& except);

/// Those of an earlier copier. Call it before the first job.
void unmount_checkpoints(const CopyHost& host);
/// Deletes the full copies of 0.3.0.
void free_old_checkpoints(CopyHost& host);

}  // namespace kith::copier
