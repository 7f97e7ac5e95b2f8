#pragma once

// How far a standby is behind with some items, as any host can tell: docs/design/volumes.md.

#include <optional>
#include <vector>

#include "state/copier_io.h"
#include "state/copies.h"

namespace kith {

/// The code of the warning for Backlog::Cause::kWantsRoom, and for kNeededRoom.
constexpr const char* kCopyWantsRoom = "copy_wants_room";
constexpr const char* kCopyIncomplete = "copy_incomplete";

struct CopyStanding {
  /// The two ends of a link know it. Other hosts do only during a backlog.
  std::optional<Duration> lag = {};
  Backlog backlog = {};
  bool no_copy = false;  ///< the standby has none of the data whole, and so no lag

  /// One of the two codes above, or null.
  [[nodiscard]] const char* room_warning() const;
};

/// What one host knows of the copies between a primary and one standby. Any pointer may be null.
struct CopyWitness {
  NodeId self;
  NodeId standby;
  Now now;
  const CopierFacts* facts = nullptr;
  const CopiesDoc* of_primary = nullptr;  ///< only of one that is up
  const CopiesDoc* of_standby = nullptr;

  [[nodiscard]] CopyStanding standing(const std::vector<StorageItem>& items) const;
};

/// For people. A former primary's copy has no date until its first round as a standby. Decisions
/// count it as of 1970, and this gives none instead.
[[nodiscard]] std::optional<Duration> dated_lag(std::optional<Duration> lag, WallTime now);

/// Whether the links after that one are its parts.
[[nodiscard]] bool is_sum_of_parts(const std::vector<CopyLink>& links, size_t index);
/// The backlogs of this host's links that have lasted long enough to tell all hosts.
[[nodiscard]] std::vector<PublishedBacklog> lasting_backlogs(const CopierFacts& facts, Now now);

}  // namespace kith
