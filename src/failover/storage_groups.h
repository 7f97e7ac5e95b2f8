#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "failover/storage_hosts.h"
#include "state/host_paths.h"

namespace kith {

/// What is placed as one: a slot of a pinned service, or (slot 0) all slots of another service.
struct StorageUnit {
  const StorageView::Service* service = nullptr;
  uint32_t slot = 0;
  bool own_copies = false;  ///< each host has its own copy of what all slots mount

  [[nodiscard]] const ServiceDoc& doc() const { return *service->doc; }
  [[nodiscard]] bool pinned() const { return slot != 0; }
  [[nodiscard]] bool uses(const StorageNeed& need) const {
    return need.slot == 0 || need.slot == slot;
  }
  /// Its first slot.
  [[nodiscard]] SlotKey key() const { return {doc().name, slot == 0 ? 1 : slot, {}}; }
  /// For people: `db.1`, or `web`.
  [[nodiscard]] std::string text() const;
};

/// Units that share writable storage, a namespace or a protected project, the oldest first.
using StorageGroup = std::vector<StorageUnit>;

/// Every unit of the view is in one group; most are alone in it.
[[nodiscard]] std::vector<StorageGroup> storage_groups(const StorageView& view,
                                                       const StorageHosts& hosts);

/// Whether the item is one of these, or lies in one.
[[nodiscard]] bool covers(const std::vector<StorageItem>& items, const StorageItem& item);

/// The host, which may be null, has said that it lacks the GPU or CDI device of a member.
[[nodiscard]] bool lacks_device(std::span<const StorageUnit> group, const NodeView* node);

/// The units whose io.kith.prefer the host matches, or that have none.
[[nodiscard]] ptrdiff_t members_preferring(const StorageGroup& group, const NodeView& node);

}  // namespace kith
