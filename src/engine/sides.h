#pragma once

#include <cstdint>
#include <map>

#include "base/instant.h"
#include "base/node_map.h"
#include "placement/view.h"

namespace kith {

/// This node's time apart from one peer.
struct Separation {
  uint32_t side = 0;       ///< nodes that it reached meanwhile, itself included; 0: never apart
  bool witnessed = false;  ///< false: this agent had not seen the peer before
};

/// Measures this node's side of a partition. Nodes disappear and return one by one, so the size of
/// a side is the number of alive nodes that lasted longest. Holds at most one entry per roster
/// node.
class Sides {
 public:
  /// Nodes that disappear this soon after a peer were lost with it, and only detected later.
  static constexpr Duration kDetection = std::chrono::seconds(30);
  /// How long a separation is remembered after it has ended.
  static constexpr Duration kMemory = std::chrono::minutes(1);

  /// Call it when liveness has changed, and at `next_deadline()`.
  void observe(const NodeMap<Liveness>& roster, Instant now);
  /// When the present size will have lasted longest.
  [[nodiscard]] Instant next_deadline() const;
  /// The time since the last `observe` counts as spent alone.
  void stalled() { alive_ = 1; }

  [[nodiscard]] Separation from(const NodeId& peer) const;
  [[nodiscard]] uint32_t alive() const { return alive_; }

 private:
  struct Absence {
    Separation separation;
    Instant began;
    Instant ended = kNever;
    std::map<uint32_t, Duration> time_at_size = {};
  };

  std::map<NodeId, Absence> absences_;
  uint32_t alive_ = 1;
  Instant observed_ = kNever;
};

}  // namespace kith
