#pragma once

// What a standby had before the owner replaced or removed it on the primary:
// docs/design/volumes.md.

#include <chrono>

#include "copier/copy_host.h"

namespace kith::copier {

constexpr Duration kEarlierStays = std::chrono::days(7);
constexpr size_t kMaxEarlier = 3;  ///< for each item

/// Between two rounds: from now on, each file of the standby is saved before it first changes. The
/// caller holds the item. If the primary's `disk` is another one than before, its data may have
/// been lost and not deleted, and what is saved never expires. Otherwise it does nothing if a
/// restore point has that content.
[[nodiscard]] Status keep_earlier(CopyHost& host, const StorageItem& item, Manifest& manifest,
                                  const std::string& disk, bool has_point);
/// For the next `keep_earlier`: Copy::disk of the primary.
void note_primarys_disk(Manifest& manifest, const std::string& disk);

/// Deletes the earlier contents that are too old, and those that take over 1% of a disk of which
/// less than a tenth is free.
void expire_earlier(CopyHost& host, WallTime now);

}  // namespace kith::copier
