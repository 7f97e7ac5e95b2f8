#pragma once

#include <atomic>
#include <optional>
#include <vector>

#include "copier/copy_host.h"

namespace kith::copier {

/// The items of an order that one connection carries. While the standby lacks an added item, that
/// has a connection of its own, so that its first copy holds up no round of the others.
struct Share {
  enum class Kind : uint8_t { kAll, kAdded, kOthers, kPart };
  Kind kind;
  Items items;
  std::atomic<bool>& over;  ///< the added items have arrived

  /// Of what the link, or its part of the link, reports on.
  [[nodiscard]] bool has_all() const { return kind == Kind::kAll || kind == Kind::kPart; }
  [[nodiscard]] bool shows_progress() const { return kind != Kind::kOthers; }
};

/// A handover closes all copies in one round, and so does the one of a move.
[[nodiscard]] std::vector<Items> connections_of(const SendOrder& order);

/// What one sender has to do, and on which host.
struct Assignment {
  CopyHost& host;
  Session& session;
  const Items& set;
  const Share& share;
  NodeId to;
  const Items& items = share.items;
  SendOrder order = {};        ///< as last read, narrowed to the share
  uint32_t freeze_alarms = 0;  ///< the host's, when `order` was read

  /// False for a move, whose copy is written directly.
  [[nodiscard]] bool exact() const { return order.interval != Duration{}; }
  /// What `order` would be if it were read now. Nothing once it is cancelled.
  [[nodiscard]] std::optional<SendOrder> latest() const;
  [[nodiscard]] bool stands() const {
    return latest() == order && freeze_alarms == host.freeze_alarms && !share.over;
  }
};

}  // namespace kith::copier
