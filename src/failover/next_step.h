#pragma once

// What one host does about a CopySet now. Pure: CopyController gathers the facts, and performs the
// step.

#include <optional>

#include "failover/policy.h"
#include "failover/storage.h"
#include "state/copier_io.h"

namespace kith {

/// What a host knows of a set beyond the plan.
struct LocalFacts {
  NodeId self;
  const CopierFacts& copier;
  bool engine_up = false;
  Quorum quorum = Quorum::kMinority;
  bool task_runs = false;
  bool has_task = false;  ///< that has not ended
  /// How long a task has run here without a lapse of its lease. Nothing: none does.
  std::optional<Duration> served = {};
  /// How long the host that should run the set has been down.
  std::optional<Duration> owner_down = {};
  /// Of this host's copy when the owner was lost, or else now.
  std::optional<Duration> lag = {};
  /// The lag is only the age of the copy. The primary called it recent enough, and a majority of
  /// the hosts has heard nothing else since.
  bool vouched_for = false;
  /// This host has no link, or it has just rejoined the others and the owner may be about to.
  bool awaits_owner = false;
  bool owner_off = false;  ///< by the LAN's evidence, which makes the policy's delay needless
  OwnWrites writes = OwnWrites::kUnchecked;
  uint64_t claimed_for = 0;  ///< the decisions of the move for which it has claimed the data
  const CopiesDoc* primary = nullptr;  ///< null while that host is down
  std::string target = {};             ///< the name of the target of the set's move
  bool target_removed = false;         ///< from the cluster
  std::string target_doubt = {};       ///< why any task, or a project of a unit, may fail there
  /// How long it has served while the plan gives it a later term. Nothing: the plan gives it none.
  std::optional<Duration> term_due = {};
  std::string handover_error = {};  ///< see PrimaryRole::handover_error

  [[nodiscard]] const Copy* own(const StorageItem& item) const;
  [[nodiscard]] bool too_old(const CopySet& set) const {
    return !vouched_for && lag.value_or(Duration{}) > set.policy.max_lag;
  }
};

struct Step {
  enum class Kind : uint8_t {
    kWait,
    kEndMove,     ///< `move` has failed
    kRecordMove,  ///< the data has arrived, so the slot's home changes
    kPromote,     ///< `job` makes this host the primary
    kClaim,       ///< `job` puts what tasks use under the copier's care; it may have no items
    kCompare,     ///< `job` looks for writes that a rival primary lacks
    kRunJob,
  };
  Kind kind = Kind::kWait;
  CopyJob job = {};
  TransferDoc move = {};
};
[[nodiscard]] Step next_step(const CopySet& set, const LocalFacts& facts);
/// For a task that holds its lease on the heir, in Phase::kAwaitingLease.
[[nodiscard]] Step step_with_lease(const CopySet& set, const LocalFacts& facts);

/// Whether so many hosts may fail over without a lease. The forecast asks this too.
[[nodiscard]] inline bool may_fail_over(Quorum quorum) {
  return quorum != Quorum::kMinority;
}

/// Whether the host is the source of a move that still copies.
[[nodiscard]] bool moves_from(const CopySet& set, const NodeId& node);
/// Null if there is none with that host for any of the set's items.
[[nodiscard]] const CopyLink* link_to(const CopierFacts& facts, const CopySet& set,
                                      const NodeId& peer);
/// The same, but of a set with fates only the part that has the item, or else the anchor.
[[nodiscard]] const CopyLink* part_link(const CopierFacts& facts, const CopySet& set,
                                        const NodeId& peer, const StorageItem* item = nullptr);
/// Gives the job the set's parts, each of which may fail by itself.
[[nodiscard]] CopyJob in_parts(CopyJob job, const CopySet& set);

}  // namespace kith
