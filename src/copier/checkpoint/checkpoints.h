#pragma once

// A project's items at one instant, which restic reads: docs/design/volumes.md. Checkpoints take no
// lock on an item, and are not in the ledger.

#include "copier/copy_host.h"

namespace kith::copier {

/// Cancels one of that name that is under way, which then fails with kUnavailable.
[[nodiscard]] Result<Checkpoint> take_checkpoint(CopyHost& host, const DataJob& job);
void cancel_checkpoint(CopyHost& host, const std::string& name);
/// See ClusterCopies::release_checkpoint.
[[nodiscard]] Status release_checkpoint(CopyHost& host, const DataJob& job);

}  // namespace kith::copier
