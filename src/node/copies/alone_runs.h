#pragma once

#include <map>
#include <string>

#include "node/controller.h"

namespace kith {

/// Ends what `kith start --alone` has begun on this host, and notes a history that lost through it.
class AloneRuns {
 public:
  /// If the voters have granted no lease by then, another host has it.
  static constexpr Duration kLeasePatience = std::chrono::seconds(60);

  AloneRuns(const Context& ctx, const LocalLeases& leases) : ctx_(ctx), leases_(leases) {}

  /// `doc`: this host's next record.
  void update(CopiesDoc& doc);
  /// One has not ended, so `update` is due every second.
  [[nodiscard]] bool active() const { return !majority_since_.empty(); }

 private:
  [[nodiscard]] bool has_majority(const CopySet& set) const;
  [[nodiscard]] bool is_over(const CopySet& set, const CopiesDoc& doc, Instant since) const;
  [[nodiscard]] bool lost_through_one(const CopySet& set, const Copy& own) const;
  void note_lost_branches(CopiesDoc& doc) const;

  const Context& ctx_;
  const LocalLeases& leases_;
  std::map<std::string, Instant> majority_since_;  ///< by service ID; kNever without one
};

}  // namespace kith
