#pragma once

// A restore of the rest of a parent folder swaps pieces of that folder, and leaves its holes alone.

#include "copier/data_job.h"
#include "copier/ledger.h"

namespace kith::copier {

/// Narrows the swap of a rest down to that rest's names, and to those that no other tree of the job
/// has. Any other swap stays as it is.
[[nodiscard]] Status fit_rest_swap(const Ledger& ledger, const DataJob& job, Swap& swap);

/// With the stage filled. On a host whose parent folder does not have that rest, every name that
/// the snapshot lacks is the host's own.
[[nodiscard]] Status spare_hosts_names(const Ledger& ledger, Swap& swap);

}  // namespace kith::copier
