#pragma once

// Which copy of a volume descends from which, and what may happen to a copy:
// docs/design/volumes.md. The copier and the simulator both decide by these rules.

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"
#include "base/rng.h"
#include "state/storage.h"

namespace kith {

struct Hash128 {
  uint64_t high = 0;
  uint64_t low = 0;
  bool operator==(const Hash128&) const = default;
  // A tree's digest is the sum of its entries' hashes, so it follows changes in any order.
  void operator+=(const Hash128& other) { high += other.high, low += other.low; }
  void operator-=(const Hash128& other) { high -= other.high, low -= other.low; }
};

/// The writes of one host, from a promotion on.
struct Branch {
  uint64_t id = 0;
  uint64_t fork = 0;    ///< the last sequence number that it shares with the branch before
  Hash128 digest = {};  ///< of the tree at that point
  bool operator==(const Branch&) const = default;
};

struct Lineage {
  static constexpr size_t kMaxBranches = 8;  ///< an older copy counts as unrelated, and is kept
  uint64_t seed = 0;                         ///< of all hashes; equal in related copies
  std::vector<Branch> branches;              ///< the newest first
  uint64_t sequence = 0;                     ///< of the last capture
  bool operator==(const Lineage&) const = default;

  [[nodiscard]] uint64_t branch() const { return branches.empty() ? 0 : branches.front().id; }
  /// Whether this capture is part of the other's history.
  [[nodiscard]] bool ancestor_of(const Lineage& other) const;
};

/// Decides between two primaries, without a clock.
struct CopyRank {
  uint64_t decisions = 0;   ///< moves and promotions by a user, and handovers
  uint64_t generation = 0;  ///< rises with every promotion
  bool automatic = false;   ///< nobody asked for this promotion, and the primary did not hand over
  bool operator==(const CopyRank&) const = default;
  [[nodiscard]] bool below(const CopyRank& other) const {
    return std::pair(decisions, generation) < std::pair(other.decisions, other.generation);
  }
};

enum class CopyRole : uint8_t {
  kStandby,  ///< outside Docker's volumes; only the copier writes to it
  kPrimary,  ///< in its place; it may have writes that no capture has
  kClosed,   ///< in its place, but no task may start on it any more
};

/// One host's copy of one volume or folder.
struct Copy {
  CopyRole role = CopyRole::kStandby;
  Lineage lineage = {};
  CopyRank rank = {};
  Hash128 digest = {};     ///< of the capture that `lineage` names
  uint64_t round = 0;      ///< equal in copies that were captured together; 0 in an unfinished one
  WallTime taken = {};     ///< by this host's clock, at the latest; for people
  NodeId successor = {};   ///< of a closed copy: the host that it was handed over to
  WallTime verified = {};  ///< when a scrub last read all of it; zero: never
  bool file = false;       ///< it is a single file, and no folder
  // Only the copier uses these.
  std::string root = {};  ///< identifies the top folder, also after a rename
  std::string path = {};  ///< where containers find it
  std::map<std::string, std::string> labels = {};  ///< of the Docker volume
  std::string above = {};                          ///< identifies the folder that holds `path`
  /// The boot in which it may have writes that are not on the disk yet; empty: it has none.
  std::string boot = {};
  std::string crash = {};  ///< the last `boot` that ended with such writes
  /// Of a primary: the decisions of its last restore. A copy with fewer has the data from before.
  uint64_t restored = 0;
  /// Changes whenever the owner has put another folder or file in its place. 0: never.
  uint64_t content = 0;
  // Of a primary; empty until the copier has seen it in its place.
  std::string mount = {};    ///< the mount point that it lies under
  std::string disk = {};     ///< identifies the top folder of that mount
  std::string inode = {};    ///< identifies a single file
  bool at_own_path = false;  ///< of a standby: it stays where the host's own programs find it
  /// Of a standby that is not whole: it was, and has been given up to make room for a round.
  bool needed_room = false;
  bool operator==(const Copy&) const = default;

  [[nodiscard]] bool whole() const { return role != CopyRole::kStandby || round != 0; }
};
using Copies = std::map<StorageItem, Copy>;

/// Data that was in the way of another copy. Only a user removes it, unless it is earlier content.
struct KeptCopy {
  enum class Form : uint8_t {
    kWhole,
    kDifferences,  ///< the copy was rewound, and this has the files that were replaced since
    kGoodFiles,    ///< the standby's versions of files that seem damaged on the primary
  };
  static constexpr size_t kMaxNames = 5;
  static constexpr const char* kEarlierPrefix = "earlier-";

  StorageItem item;
  std::string id;
  std::string path;
  WallTime since;
  /// It is related, but has writes of its own; else it is foreign. Of good files: they changed in a
  /// power cut, so the primary's may be right.
  bool diverged = false;
  Form form = Form::kWhole;
  int64_t bytes = -1;                   ///< on disk; negative: not measured
  uint64_t files = 0;                   ///< that differed, unless it is whole
  std::vector<std::string> names = {};  ///< of the first of them, for people
  bool partial = false;                 ///< there was no room for all of the old files
  // Of the copy that it was. Zero: it is never rewound, and takes no more files from rounds.
  uint64_t seed = 0;
  uint64_t branch = 0;
  uint64_t refused = 0;  ///< the decisions of the move that failed because it was damaged
  /// It shares files, and is getting copies of its own. No planned move to its host comes first.
  bool completing = false;
  int64_t needs_room = 0;  ///< the bytes of those copies, while its disk cannot spare them
  bool operator==(const KeptCopy&) const = default;

  /// `shop_db@1a2b3c4d`
  [[nodiscard]] std::string name() const { return item.name + "@" + id; }
  /// What a standby had before the owner replaced or removed it. It expires, and is no fault.
  [[nodiscard]] bool earlier() const { return id.starts_with(kEarlierPrefix); }
  /// Some of its files are only in its host's copy of the item.
  [[nodiscard]] bool shares_files() const { return form == Form::kDifferences && seed != 0; }
};

/// Files that someone has put where containers would find an item, on a host that is its standby.
struct IgnoredData {
  struct Extent {
    int64_t bytes = 0;
    WallTime written = {};
    bool partial = false;  ///< there was no time to count all of it
    bool operator==(const Extent&) const = default;
  };
  StorageItem item;
  std::string path = {};
  std::string aside = {};  ///< begins unused paths on the same disk
  Extent found = {};
  Extent copy = {};
  bool operator==(const IgnoredData&) const = default;
};

/// Whether a host that has `own` may take rounds from a primary of this rank.
[[nodiscard]] bool may_follow(const Copy& own, const CopyRank& source);

/// If the source's history has all that `own` holds, makes `own` that point of the history, and
/// closes it. `found`: the digest of its files as they are now. False: it must be set aside.
[[nodiscard]] bool rewind_to(Copy& own, const Hash128& found, const Lineage& source);

/// Whether these copies are whole, and of one instant. Each part of a unit has its own instant.
[[nodiscard]] bool promotable(const Copies& copies, std::span<const StorageItem> items);

/// Makes it the primary. A copy that was none begins a branch, and one without a history begins
/// that.
void make_primary(Copy& copy, const CopyRank& rank, Rng& rng);

/// A restore has replaced its files. It begins a branch, and outranks `highest` and every failover
/// from there.
void note_restore(Copy& copy, const CopyRank& highest, Rng& rng);

/// The successor has acknowledged `round`, a capture of the stopped primary.
void hand_over_to(Copy& copy, const NodeId& successor, uint64_t decisions, uint64_t round);

/// A primary has been captured. Its sequence must be on disk before the capture is sent.
void note_capture(Copy& copy, const Hash128& digest);

}  // namespace kith
