#pragma once

// What the cluster knows of standby copies and of moves that carry data: docs/design/volumes.md.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "state/backlog.h"
#include "state/file_bundle.h"
#include "state/lineage.h"
#include "state/output_commit.h"

namespace kith {

constexpr std::string_view kCopiesLabel = "io.kith.volume-copies";
/// Of one host. Their records must fit one document.
constexpr size_t kMaxCopiedItems = 64;
constexpr size_t kMaxKeptListed = 32;
constexpr size_t kMaxBacklogs = 64;
constexpr size_t kMaxExposedListed = 16;

/// How a primary sees one of its standbys.
enum class StandbyState : uint8_t {
  kCopying,  ///< it has no whole copy from this primary yet
  kCurrent,
  kLagging,  ///< users are warned
  kStale,    ///< too old, or too flawed, to be promoted automatically
};

/// What one of two primaries has written since their histories parted.
enum class OwnWrites : uint8_t { kUnchecked, kNone, kSome, kUnreadable };

struct PublishedCopy {
  /// Without what changes in every round.
  Copy copy;
  /// HomeHistory::copies_since of the services that it is kept for. Otherwise it has no say in
  /// placement.
  std::vector<uint64_t> since = {};
  std::map<NodeId, StandbyState> standbys = {};  ///< of a primary: the hosts that it sends to
  bool stopping = false;                         ///< of a primary: its tasks stop for a handover
  bool unheard = false;  ///< of a primary: since its boot, it cannot rule out a promotion elsewhere
  bool stale = false;    ///< of a standby: it fell too far behind while the primary was up
  /// Of a primary whose host shuts down: the standbys need not wait for more.
  bool sent_all = false;
  /// Of a primary: it was unplugged or stalled for so long that a standby may have served instead.
  bool absent = false;
  OwnWrites writes = OwnWrites::kUnchecked;  ///< of a primary with a rival
  std::string trouble = {};  ///< of a unit's item: why no container could start on this copy
  bool wants_room = false;   ///< of a standby: as in CopyLink
  /// Of a primary: its content was replaced while no task ran, and some standby has had no round
  /// since the next start. That one may have half of an archive.
  bool edited = false;
  /// Of a primary: the standbys whose copies have a known flaw. `standbys` calls them stale.
  std::set<NodeId> flawed = {};
  bool operator==(const PublishedCopy&) const = default;
};

/// Of one connection of a primary.
struct PublishedBacklog {
  StorageItem item;  ///< the first that it carries
  NodeId standby;
  Backlog backlog = {};
  WallTime current_at = {};  ///< as in CopyLink, by the primary's clock; zero: not known
  bool operator==(const PublishedBacklog&) const = default;
};

/// Of one connection of a primary: a promotion would show a copy to other users of that standby.
struct ExposedCopy {
  StorageItem item;  ///< the first that the connection carries
  NodeId standby;
  std::string why = {};  ///< with the fix
  bool operator==(const ExposedCopy&) const = default;
};

/// A user's `kith start --alone` of one service on one host.
struct AloneStart {
  uint64_t decisions = 0;  ///< of the rank that the host's copy got for it
  bool ended = false;      ///< a majority is back
  bool operator==(const AloneStart&) const = default;
};

/// Why a standby could not run a project of a unit, by the project's definition.
using UnfitProjects = std::map<StorageItem, std::string>;

/// `copies/<node>`
struct CopiesDoc {
  NodeId node;
  std::string name;
  uint16_t port = 0;  ///< of its copier
  std::map<StorageItem, PublishedCopy> copies = {};
  std::vector<KeptCopy> kept = {};
  /// By CopySet::name. Those of one part of a unit are under the name of its first item.
  std::map<std::string, std::string> troubles = {};
  std::map<std::string, ProjectFilesState> files = {};  ///< by project
  std::map<std::string, AloneStart> alone = {};         ///< by service ID
  /// This host's branches that lost to another history, after one of the two was started alone.
  std::vector<uint64_t> lost_branches = {};
  std::vector<IgnoredData> ignored = {};
  UnfitProjects unfit = {};
  std::vector<PublishedBacklog> backlogs = {};  ///< only for people; no decision rests on them
  std::vector<ExposedCopy> exposed = {};
  std::vector<PublishedSync> sync = {};
  bool operator==(const CopiesDoc&) const = default;

  [[nodiscard]] const PublishedCopy* find(const StorageItem& item) const;
};
constexpr std::string_view kCopiesPrefix = "copies/";
[[nodiscard]] std::string copies_key(const NodeId& node);
[[nodiscard]] std::string to_json(const CopiesDoc& doc);
[[nodiscard]] Result<CopiesDoc> copies_from_json(std::string_view json);

/// The primary, if a user has moved its set there.
struct ChosenHost {
  NodeId node = {};        ///< none: no user has
  uint64_t decisions = 0;  ///< of its rank
  bool unlinked = false;   ///< as TransferDoc::to_unlinked
  bool operator==(const ChosenHost&) const = default;
};

/// `transfer/<slot>`: the last `kith move` that concerned data. It stays until its service is
/// removed, so that a concurrent edit of the service cannot undo the move.
struct TransferDoc {
  enum class Mode : uint8_t {
    kCarry,    ///< copy, stop, send the rest, start
    kPromote,  ///< start on the standby copy that the target has
    kTake,     ///< start on whatever the target has
  };
  SlotKey slot;
  std::string service_id;
  NodeId from;
  NodeId to;
  Mode mode = Mode::kCarry;
  std::vector<StorageItem> items = {};  ///< ordered
  /// Of the rank that the target's copy gets.
  uint64_t decisions = 0;
  /// HomeHistory::moves of the slots that it moves, by `started_key`. It is over once all are
  /// higher.
  std::map<std::string, uint64_t> moves = {};
  std::string refused = {};           ///< why the source has given up; empty: it has not
  bool for_link = false;              ///< kith makes it, because the source is in CopySet::unlinked
  bool to_unlinked = false;           ///< a user has chosen a target that is in CopySet::unlinked
  std::set<std::string> leaves = {};  ///< projects of a unit that its user lets stay behind
  bool for_wish = false;              ///< kith makes it, because the target is a preferred host
  ChosenHost chosen = {};             ///< before this move. It stands if the set does not leave it.
  bool operator==(const TransferDoc&) const = default;
};
constexpr std::string_view kTransferPrefix = "transfer/";
[[nodiscard]] std::string transfer_key(const SlotKey& slot);
[[nodiscard]] std::string to_json(const TransferDoc& doc);
[[nodiscard]] Result<TransferDoc> transfer_from_json(std::string_view json);

}  // namespace kith
