#pragma once

// Which host has the newest anonymous volumes of each slot: src/node/storage/README.md.

#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "failover/storage.h"
#include "node/store/catalog.h"

namespace kith {

class VolumeHosts {
 public:
  /// How long slots wait for a host that reboots, unless they are `written`.
  static constexpr Duration kPatience = std::chrono::minutes(10);

  struct Use {
    NodeId node;                       ///< none: the slot has gone on without anonymous volumes
    uint64_t count = 0;                ///< as in StorageDoc::anonymous
    std::optional<bool> written = {};  ///< as in StorageDoc::anonymous_written
  };

  /// Adds to `changed` the services whose `kept` or `written` has changed.
  void update(const Catalog& catalog, const StoragePlan& plan, std::set<std::string>& changed);
  /// Of the slots that exist, or would after a start.
  [[nodiscard]] const std::map<SlotKey, Use>& last_uses() const { return last_uses_; }
  /// Empty if no host has said that it has any.
  [[nodiscard]] Use last_use(const SlotKey& slot) const;
  /// StorageLimits::kept. It lacks the slots that a home, a copy or a user's move places.
  [[nodiscard]] std::map<uint32_t, NodeId> kept(const std::string& service) const;
  /// StorageLimits::kept_written
  [[nodiscard]] bool written(const std::string& service) const {
    return written_.contains(service);
  }
  /// One entry of `kept`, or none.
  [[nodiscard]] NodeId kept_on(const SlotKey& slot) const;

  /// NodeView::expected, for a node that has changed or is `overdue`. `info` may be null.
  [[nodiscard]] bool expect(const NodeView& node, const NodeInfo* info, Instant now);
  /// Adds the nodes whose time has run out since the last call.
  void overdue(Instant now, std::set<NodeId>& out);
  [[nodiscard]] Instant next_deadline() const;

 private:
  using Kept = std::map<std::string, std::map<uint32_t, NodeId>>;

  void find_last_uses(const Catalog& catalog);

  std::map<SlotKey, Use> last_uses_;
  Kept kept_;
  std::set<std::string> written_;
  std::map<NodeId, Instant> expected_until_;  ///< kNever: its time has run out
};

}  // namespace kith
