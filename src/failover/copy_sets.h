#pragma once

#include <optional>
#include <vector>

#include "failover/storage_groups.h"

namespace kith {

/// Nothing unless a member asks for standby copies, or a move of the group's data is under way.
[[nodiscard]] std::optional<CopySet> plan_copy_set(const StorageView& view,
                                                   const StorageHosts& hosts,
                                                   const StorageGroup& group);

/// The group's local volumes and those of `binds` that it mounts, ordered, without folders inside
/// others. `own_copies`: also those of which each replica has its own under one name.
[[nodiscard]] std::vector<StorageItem> copied_items(const StorageHosts& hosts,
                                                    const StorageGroup& group,
                                                    const std::vector<StorageItem>& binds,
                                                    bool own_copies);

/// Why any task may fail to start on that host; null if it knows no reason.
[[nodiscard]] const Unfit* start_doubt(const NodeInfo* info);

/// Whether the host's record says that it can be promoted with all of these.
[[nodiscard]] bool has_whole_copy(const StorageView::Host& host,
                                  const std::vector<StorageItem>& items);

/// Those of `items` of which the host has a whole standby copy.
[[nodiscard]] std::vector<StorageItem> whole_standbys(const StorageView::Host& host,
                                                      const std::vector<StorageItem>& items);

/// The first item that the owner has replaced on the primary since the standby's whole copy of it
/// was made; null: none.
[[nodiscard]] const StorageItem* replaced_since(const StorageView::Host& primary,
                                                const StorageView::Host& standby,
                                                const std::vector<StorageItem>& items);
/// A sentence, without its period, if the standby may have copied one of the items while the owner
/// was still filling it. Empty otherwise.
[[nodiscard]] std::string half_copied(const StorageView::Host& primary,
                                      const StorageView::Host& standby,
                                      const std::vector<StorageItem>& items);

/// `kith move --no-copy` of the slot to each of those hosts that takes tasks.
[[nodiscard]] std::string no_copy_moves(const StorageHosts& hosts, const SlotKey& slot,
                                        const StorageHosts::Set& among);

/// What `kith move --no-copy` would start the group on, for people: `on the standby copy of volume
/// db, with volume media empty`. `items`: those that the move concerns.
[[nodiscard]] std::string no_copy_outcome(const StorageHosts& hosts, const StorageGroup& group,
                                          const std::vector<StorageItem>& items, uint32_t to);

/// Each number is the highest of any host's copy of any of these.
[[nodiscard]] CopyRank highest_rank(const StorageView& view, const std::vector<StorageItem>& items);

/// Why the group could not run on `to` with copies of `items` from `from`; empty if it could.
[[nodiscard]] std::string obstacle(const StorageHosts& hosts, const StorageGroup& group,
                                   const std::vector<StorageItem>& items, uint32_t from,
                                   uint32_t to);

/// A folder with data on `from` that the group writes to, and would find empty on `to`; null: none.
[[nodiscard]] const StorageItem* folder_left_behind(const StorageHosts& hosts,
                                                    const StorageGroup& group,
                                                    const std::vector<StorageItem>& items,
                                                    uint32_t from, uint32_t to);

/// The slots whose homes record a move of `slot`: the pinned ones, or else that one.
[[nodiscard]] std::map<std::string, uint64_t> move_counts(const StorageGroup& group,
                                                          const SlotKey& slot);

}  // namespace kith
