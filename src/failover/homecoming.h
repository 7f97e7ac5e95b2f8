#pragma once

#include <string>

#include "failover/storage.h"

namespace kith {

/// When the projects of a host that is protected in place go back to it after a failover.
class Homecoming {
 public:
  /// Unless the unit has HostUnit::return_after.
  static constexpr Duration kFirstWait = std::chrono::minutes(5);
  static constexpr Duration kShortestWait = std::chrono::seconds(5);
  static constexpr Duration kLongestWait = std::chrono::hours(24);

  /// Each return within this time of the last doubles the wait, up to this time. It is
  /// kLongestWait from kFirstWait on, and falls with the square of a shorter first wait.
  [[nodiscard]] static Duration memory(Duration first_wait);

  /// On the primary. `home`: none while that host cannot take tasks, or `way_home_obstacle`
  /// objects. `on_purpose`: see `moved_on_purpose`.
  void update(const CopySet& set, bool on_purpose, const NodeId& home, Instant now);
  [[nodiscard]] Instant due() const;
  /// From the home's being fit until `due`.
  [[nodiscard]] Duration wait() const;
  /// The move was asked for.
  void begun(Instant now);

 private:
  Instant fit_since_ = kNever;
  Instant last_return_ = Instant::min();
  Duration first_wait_ = kFirstWait;
  uint32_t returns_ = 0;  ///< in a row, each within `memory` of the one before
  bool urgent_ = false;   ///< no project runs here, and one waits at the home
  NodeId primary_;
  bool tried_ = false;  ///< since `primary_` has been the primary
};

/// The owner has moved the set to its primary, so it does not go home by itself. A later move that
/// has failed does not change that. `last_move`: null if there was none. `primary`: that host's
/// copies.
[[nodiscard]] bool moved_on_purpose(const CopySet& set, const TransferDoc* last_move,
                                    const CopiesDoc& primary);
/// The same, and that host was in CopySet::unlinked at the time.
[[nodiscard]] bool chose_unlinked_host(const CopySet& set, const TransferDoc& last_move,
                                       const CopiesDoc& primary);

/// Why the set does not go to its home, or to another standby, by itself now, as a clause; empty if
/// it may. `theirs`: that host's. `leaves`: as in TransferDoc.
[[nodiscard]] std::string way_home_obstacle(const CopySet& set, const NodeView& home,
                                            const CopiesDoc& theirs,
                                            const std::set<std::string>& leaves = {});

/// Where a set can go when its primary is in CopySet::unlinked.
struct Refuge {
  NodeId host;                        ///< a standby with that link, or none
  std::string obstacle;               ///< why there is none, as a clause
  std::set<std::string> leaves = {};  ///< the projects that it could not run
};
/// The standby that leaves the fewest projects, and of those the home.
[[nodiscard]] Refuge find_refuge(const CopySet& set, const StorageView& view);

/// Empty unless the set is a protected host that has left its home, and will go back.
[[nodiscard]] std::string return_text(const CopySet& set, const std::string& from);

}  // namespace kith
