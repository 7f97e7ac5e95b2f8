#pragma once

#include <span>

#include "failover/storage.h"
#include "node/store/catalog.h"

namespace kith {

/// What `plan_storage` may look at. It points into the arguments. `drafts` take the place of the
/// services of their names, and must have their needs set.
[[nodiscard]] StorageView storage_view(const Catalog& catalog, std::span<const NodeView> nodes,
                                       std::span<const StorageView::Service> drafts = {});

/// The entry of a report for what a host has found. `kept`: what the cluster remembers of the item
/// on that host; null: nothing.
[[nodiscard]] StorageReport::Entry report_entry(const StorageNeed& need, const StorageFacts& facts,
                                                const StorageDoc::Kept* kept);
/// An empty mount point must not pass for the data of the disk that belongs there.
[[nodiscard]] bool unmounted(const StorageFacts& facts, const StorageDoc::Kept* kept);

}  // namespace kith
