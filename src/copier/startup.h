#pragma once

// What a copier finds out about its copies when it starts.

#include "copier/copy_host.h"

namespace kith::copier {

/// Notes which copies a power cut or a crash of the host has hit, and finds the volumes again if
/// Docker's data folder was moved or copied. Call it before any link or job.
void review_ledger(CopyHost& host);

/// Of the kept copies that have no size yet. It walks them.
void measure_kept(Ledger& ledger);

/// Applies the rounds that `review_ledger` has found in the log, so that the files are whole also
/// without a primary. It may take long.
void replay_log(CopyHost& host);

/// Deletes what has arrived for the copies that no host sends any more.
void remove_unordered_stages(CopyHost& host);

}  // namespace kith::copier
