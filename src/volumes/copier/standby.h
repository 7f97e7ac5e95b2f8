#pragma once

// What a standby does with its copies, apart from talking to the primary. The caller holds the
// items.

#include <string>

#include "volumes/copier/copy_host.h"
#include "volumes/copier/messages.h"
#include "volumes/tree/manifest.h"

namespace kith::volumes {

[[nodiscard]] std::string journal_path(const CopyHost& host, const Items& items);
/// Until `root` is closed. Held while a journal is applied, so that an export sees no half of it.
[[nodiscard]] Status lock_standby(int root);
/// Makes the item, and all that were imaged with it, unfinished copies.
[[nodiscard]] Status abandon_round(CopyHost& host, const StorageItem& item);

/// Applies every committed journal that concerns one of the items. A copy whose journal is damaged
/// becomes unfinished.
[[nodiscard]] Status finish_journals(CopyHost& host, const Items& items);
/// Notes that the copies are now the image of `commit`.
[[nodiscard]] Status record_round(CopyHost& host, const Message& commit, WallTime taken);

/// Makes each item a standby copy that the offer's primary may overwrite, setting aside what it may
/// not, and adds their files to `manifest` and to new inventories. A refusal for lack of room
/// changes nothing.
[[nodiscard]] Status prepare_standby(CopyHost& host, const Message& offer,
                                     const std::vector<int64_t>& sizes, Manifest& manifest,
                                     OpSink& progress);

/// The digest of a folder's files as they are now.
[[nodiscard]] Result<Hash128> digest_of(const std::string& path, uint64_t seed, OpSink& progress);

}  // namespace kith::volumes
