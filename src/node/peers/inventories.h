#pragma once

#include <chrono>
#include <map>
#include <vector>

#include "node/context.h"

namespace kith {

/// Whether the other nodes have published all that they run, and when the records of their earlier
/// starts become void.
class Inventories {
 public:
  /// From a node's word that it has listed its tasks until those of its earlier epochs are void:
  /// that word travels apart from the tasks, and may come before them.
  static constexpr Duration kInventoryGrace = std::chrono::seconds(2);
  static constexpr Duration kInventoryLimit = std::chrono::seconds(20);

  explicit Inventories(Context& ctx) : ctx_(ctx) {}

  void info_changed(const NodeInfo& info, Now now);
  void forget(const NodeId& node) { inventories_.erase(node); }
  /// Returns the nodes whose records are overdue.
  [[nodiscard]] std::vector<NodeId> supersede(Now now);
  [[nodiscard]] Instant next_deadline() const { return supersede_at_; }

  [[nodiscard]] bool all_listed() const;
  /// A node for which `all_listed` last was false.
  [[nodiscard]] const NodeId& unlisted() const { return unlisted_; }
  [[nodiscard]] bool others_known(Now now) const;

 private:
  struct Superseding {
    Epoch epoch = 0;
    Instant due;
    Instant at_last;  ///< though not all came that it said anew
  };
  [[nodiscard]] bool inventory_here(const NodeInfo& info) const;

  Context& ctx_;
  std::map<NodeId, Superseding> inventories_;  ///< when what these said in earlier epochs goes
  Instant supersede_at_ = kNever;              ///< the first of those
  mutable NodeId unlisted_;
};

}  // namespace kith
