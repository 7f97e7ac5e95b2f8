#pragma once

#include <map>
#include <vector>

#include "state/copies.h"

namespace kith {

class Catalog;

/// How long a fault lasts until its alert has been sent. Without a receiver, until status shows it.
[[nodiscard]] Duration time_to_alert(const Catalog& catalog);

/// Decides which whole copies a standby may give up to make room for a round.
class RoomPermits {
 public:
  /// In which every host hears that a copy is too old.
  static constexpr Duration kHeardByAll = std::chrono::seconds(10);

  struct Facts {
    const CopiesDoc* own = nullptr;         ///< as it is published
    const CopiesDoc* primary = nullptr;     ///< null while that host is down
    std::vector<StorageItem> too_old = {};  ///< for an automatic failover, by this host's measure
    Duration to_alert{};
  };
  /// For ReceiveOrder::expendable. Both hosts must call the copy too old, and its want of room must
  /// have been published for long enough to cause an alert.
  [[nodiscard]] std::vector<StorageItem> update(const Facts& facts, Instant now);
  [[nodiscard]] bool waits() const { return !wants_.empty(); }

 private:
  struct Want {
    Instant since;
    Instant stale_since = kNever;
  };
  std::map<StorageItem, Want> wants_;
};

}  // namespace kith
