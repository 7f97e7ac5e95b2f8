#pragma once

// Local copies of one instant, which restic reads: docs/design/volumes.md. They take no lock on an
// item, and are not in the ledger.

#include "volumes/copier/copy_host.h"

namespace kith::volumes {

/// Cancels one of that name that is under way, which then fails with kUnavailable.
[[nodiscard]] Result<Checkpoint> take_checkpoint(CopyHost& host, const DataJob& job);
void cancel_checkpoint(CopyHost& host, const std::string& name);
[[nodiscard]] Status drop_checkpoints(CopyHost& host, const std::vector<std::string>& except);

}  // namespace kith::volumes
