#pragma once

// Kept copies that hold only some files: docs/design/volumes.md.

#include <optional>
#include <string>

#include "copier/copy_host.h"

namespace kith::copier {

[[nodiscard]] std::optional<KeptCopy> find_kept(const Ledger& ledger, const std::string& id);
/// The item's newest that has yet to be completed. No file that it shares may be lost.
[[nodiscard]] std::optional<KeptCopy> kept_in_completion(const Ledger& ledger,
                                                         const StorageItem& item);
[[nodiscard]] bool is_damaged(const KeptCopy& kept);

/// Of the file that lists every entry of a rewound copy.
[[nodiscard]] std::string list_path(const Places& places, const KeptCopy& kept);
[[nodiscard]] Status write_list(const Places& places, const KeptCopy& kept, Manifest& manifest);

/// Before a committed journal is applied: gives `kept` the files that its round has saved. After a
/// rewind, the folder that was kept first becomes the standby. It can be repeated after a crash.
[[nodiscard]] Status land_kept(CopyHost& host, const KeptCopy& kept);

/// Deletes a kept copy that no round adds files to.
[[nodiscard]] Status remove_kept(CopyHost& host, const KeptCopy& kept);
/// Deletes any kept copy. The caller does not hold its item.
[[nodiscard]] Status discard_kept(CopyHost& host, const KeptCopy& kept);
/// Once nothing is left that they describe.
void drop_manifests(CopyHost& host, const StorageItem& item);

/// Saves `file`, the standby's version of the path of a kKeep, unless an earlier call has. Durable
/// when it returns.
[[nodiscard]] Status keep_good_file(CopyHost& host, const StorageItem& item, const Op& order,
                                    int file);

}  // namespace kith::copier
