#pragma once

// The old tree of a kept copy that has only the files which differ: src/copier/rounds.md.

#include <string>
#include <vector>

#include "copier/copy_host.h"

namespace kith::copier {

/// In a kept copy's folder: the files that it has shared with its host's copy.
constexpr const char* kUnchangedFolder = ".kith-unchanged";

/// The trees of its item that may have its files, in the order in which a round moves files.
[[nodiscard]] std::vector<std::string> sources_of(const Places& places, const LedgerState& state,
                                                  const KeptCopy& kept);
/// Makes a rewound copy's old tree again in the empty folder `into`, from whatever has its files:
/// the trees at `sources`. Gives the files that are in none of them, as a count and names.
[[nodiscard]] Result<KeptCopy> rebuild_kept(const Places& places, const KeptCopy& kept,
                                            const std::vector<std::string>& sources, int into);

/// Whether `complete_kept` has work to do for it.
[[nodiscard]] bool is_incomplete(const KeptCopy& kept);
/// Gives it its own copy of each file that it shares, while rounds or containers go on. kTooLarge:
/// the disk cannot spare that, which the ledger then says.
[[nodiscard]] Status complete_kept(CopyHost& host, const KeptCopy& kept);
/// Whether that takes a few seconds at most, for 256 MiB or 4,096 names.
[[nodiscard]] bool completes_quickly(const Places& places, const KeptCopy& kept);
/// Returns once no kept copy is incomplete.
void complete_all_kept(CopyHost& host);
/// Before the tree at `path` is deleted, the item's other incomplete kept copies take their files
/// from it. They are linked, so that needs no room.
[[nodiscard]] Status leave_files_to_kept(CopyHost& host, const StorageItem& item,
                                         const std::string& path);
/// Once the ledger says that it shares no files: until nothing adds a file to it any more.
void await_completion_end(const KeptCopy& kept);

}  // namespace kith::copier
