#pragma once

// Replaces the content of several items with staged trees, wholly or not at all:
// docs/design/volumes.md. ClusterCopies says what each error means.

#include "copier/copy_host.h"

namespace kith::copier {

/// The right to change its stages.
[[nodiscard]] ItemLocks::Hold hold_replacement(CopyHost& host, const std::string& id);
[[nodiscard]] std::optional<Replacement> find_replacement(const CopyHost& host,
                                                          const std::string& id);

[[nodiscard]] Result<Staging> stage_replacement(CopyHost& host, const DataJob& job);
[[nodiscard]] Result<std::vector<KeptCopy>> replace_items(CopyHost& host, const DataJob& job);
[[nodiscard]] Status unstage_replacement(CopyHost& host, const std::string& id);

/// Puts the old data back where a crash has interrupted one. Call it before any link or job.
void undo_interrupted_replacements(CopyHost& host);
/// Deletes the stages that can no longer be put in place. Their restore may have ended elsewhere.
void remove_useless_stages(CopyHost& host);

}  // namespace kith::copier
