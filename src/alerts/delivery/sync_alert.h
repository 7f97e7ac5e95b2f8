#pragma once

// The alert about projects that stay asynchronous. Status has no fault for that.

#include <chrono>
#include <span>
#include <vector>

#include "report/entries.h"
#include "report/fault.h"

namespace kith {

constexpr Duration kLongAsynchronous = std::chrono::hours(1);

/// Adds one fault for each set of copies with projects that have been lacking for
/// kLongAsynchronous. One of `faults` that explains a missing copy absorbs it instead.
void add_sync_faults(std::span<const SyncEntry> entries, WallTime now, std::vector<Fault>& faults);

}  // namespace kith
