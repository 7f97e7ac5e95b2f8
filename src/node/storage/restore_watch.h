#pragma once

#include <cstdint>
#include <map>

#include "base/instant.h"
#include "state/storage.h"

namespace kith {

/// Keeps a waiting service from starting on data that somebody is still copying to this host.
class RestoreWatch {
 public:
  static constexpr Duration kQuiet = std::chrono::seconds(15);

  /// A service waits, and this host has nothing in the item.
  void expect(const StorageItem& item) { items_.try_emplace(item); }
  /// A task has started on it, so further changes are that task's.
  void in_use(const StorageItem& item) { items_[item].over = true; }
  /// No service waits any more.
  void clear() { items_.clear(); }

  /// Whether the item has data that has changed within kQuiet, and so does not count yet.
  [[nodiscard]] bool filling(const StorageItem& item, const StorageFacts& found, Instant now);
  [[nodiscard]] bool needs_sizes() const;

 private:
  struct Seen {
    int64_t bytes = -1;
    WallTime modified;
    Instant since = kNever;  ///< kNever: no data yet
    bool over = false;
  };
  std::map<StorageItem, Seen> items_;
};

}  // namespace kith
