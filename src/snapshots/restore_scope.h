#pragma once

// What the restore of a protected host's projects replaces, and whom it stops:
// src/snapshots/README.md. Pure functions.

#include <functional>
#include <string>

#include "snapshots/restore_plan.h"

namespace kith {

/// What a plan has to know of the host that gets the data.
[[nodiscard]] StorageQuestion restore_question(const RestoreSource& source);

/// kConflict: a container outside kith runs on what is `replaced`, so the swap would be refused.
[[nodiscard]] Status check_other_users(
    const StorageAnswer& host, const Selection& replaced,
    const std::function<bool(const std::string& project)>& kith_stops = {});

/// Adds to RestoreRecord::spared all that the restored projects do not write, and sets ::stops.
/// `then` and `now`: the unit in the snapshot and in the cluster. `host`: the answer to
/// `restore_question`; without one, nothing counts as missing. kConflict: another project is in the
/// way.
[[nodiscard]] Status scope_restore(RestoreRecord& record, const RestoreSource& source,
                                   const HostUnit& then, const HostUnit& now,
                                   const StorageAnswer& host);

}  // namespace kith
