#pragma once

// Which kind of lease the services of a copy set get on this host.

#include <deque>
#include <map>
#include <string>

#include "failover/storage.h"
#include "lease/lease.h"
#include "node/context.h"

namespace kith {

/// The times at which this agent has not run for long enough to endanger a short lease.
class Stalls {
 public:
  void note(Duration lag, Instant now);
  /// The longest of the last hour if there were several, or else zero.
  [[nodiscard]] Duration usual(Instant now) const;

 private:
  struct Stall {
    Instant at;
    Duration lag;
  };
  std::deque<Stall> recent_;
};

/// What only this host knows.
struct LeaseFacts {
  Stalls stalls;
  /// CopyLink::current_at of the links that it sends on, by their first item and their peer.
  std::map<std::pair<StorageItem, NodeId>, Instant> copied_at;
};

struct LeaseChoice {
  LeaseKind kind;
  std::string why_longer = {};  ///< than usual; empty if nothing delays a failover
};

/// The measured round trip from this host to the slowest host of the nearest majority.
[[nodiscard]] Duration round_trip_to(const Context& ctx, const VoterList& voters);
/// Renewals under it have two round trips each.
[[nodiscard]] Duration shortest_lease(Duration round_trip);

[[nodiscard]] LeaseChoice choose_lease(const Context& ctx, const CopySet& set,
                                       const VoterList& voters, const LeaseFacts& facts);

}  // namespace kith
