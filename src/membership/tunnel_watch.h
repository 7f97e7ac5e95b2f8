#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"

namespace kith {

/// Finds the members whose firewall lets pings out of a tunnel, but no gossip. A question counts as
/// unanswered only if the member was heard from meanwhile, because its agent may be stopped.
class TunnelWatch {
 public:
  static constexpr Duration kPause = std::chrono::seconds(2);
  static constexpr unsigned kBlockedAfter = 3;

  /// The members that have a working tunnel.
  void follow(const std::set<NodeId>& nodes, Instant now);
  /// In any way.
  void heard(const NodeId& node);
  /// Through the tunnel.
  void answered(const NodeId& node);

  /// Whom to ask through the tunnel now.
  [[nodiscard]] std::vector<NodeId> advance(Instant now);
  [[nodiscard]] Instant next_deadline() const;

  [[nodiscard]] bool blocked(const NodeId& node) const;
  /// Grows with each change of `blocked`.
  [[nodiscard]] uint64_t changes() const { return changes_; }

 private:
  struct Peer {
    Instant ask_at;
    unsigned unanswered = 0;
    bool waits = false;
    bool heard = false;
  };

  std::map<NodeId, Peer> peers_;
  uint64_t changes_ = 0;
};

}  // namespace kith
