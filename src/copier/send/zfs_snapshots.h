#pragma once

// Snapshots that last for one round: src/copier/tree/README.md.

#include <memory>
#include <string>

#include "copier/tree/instant_capture.h"

namespace kith::copier {

/// For the datasets of those sources that are on ZFS. Each snapshot is noted in `folder` before it
/// exists, and is destroyed with the result.
[[nodiscard]] Result<std::unique_ptr<Snapshots>> prepare_zfs_snapshots(const std::string& folder,
                                                                       Sources sources);
/// The full name of the snapshot whose note is at `path`; empty if that is no such note.
[[nodiscard]] std::string noted_snapshot(const std::string& path);
/// Destroys the noted snapshots that no round uses, as after a crash. A failure is tried again by
/// the next call, so the pool may still be missing.
[[nodiscard]] Status destroy_left_snapshots(const std::string& folder);

}  // namespace kith::copier
