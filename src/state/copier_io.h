#pragma once

// What a node and its host's copier tell each other: docs/design/volumes.md.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "state/backlog.h"
#include "state/file_bundle.h"
#include "state/lineage.h"
#include "state/output_commit.h"

namespace kith {

/// Items of a unit that have their own rounds.
struct LinkPart {
  std::vector<StorageItem> items;
  bool joining = false;  ///< it has an item of HostUnit::joining
  bool stays = false;    ///< the handover does without it
  bool operator==(const LinkPart&) const = default;
};

/// A primary's link to one other host.
struct SendOrder {
  std::vector<StorageItem> items;
  NodeId to;
  Endpoint address;
  std::vector<std::string> services;  ///< whose containers may write, and may be frozen
  /// Zero: `to` is only the target of a move. Its copy becomes whole with the handover.
  Duration interval{};
  /// No task runs any more: send the rest, and close the copies with this many decisions. 0: not
  /// yet.
  uint64_t hand_over = 0;
  uint64_t verify = 0;  ///< compare both copies whenever this changes
  /// No container of the services runs: send what they wrote at once, also without Docker.
  bool idle = false;
  bool frozen = false;  ///< their lease has lapsed; like any change, this starts a round at once
  Duration max_lag{};   ///< beyond this the standby does not take over; zero: no limit
  /// Only of a unit, whose writers are all containers that mount an item.
  std::vector<LinkPart> parts = {};
  /// With `hand_over`: it fails, and closes no copy, unless `to` could promote each of these.
  std::vector<StorageItem> must_follow = {};
  bool operator==(const SendOrder&) const = default;
};

struct ReceiveOrder {
  std::vector<StorageItem> items;
  NodeId from;
  /// How often to store that an unchanged copy is current. Zero: only when the connection ends.
  Duration note_every{};
  std::string from_name = {};
  bool project = false;  ///< the items are a protected project's
  std::string own_name = {};
  std::vector<LinkPart> parts = {};
  /// Containers only read these, and this host's own programs may use them. They stay in place.
  std::vector<StorageItem> at_own_path = {};
  /// These copies are too old for a failover, and the owner was told that they want room. The
  /// copier may give them up.
  std::vector<StorageItem> expendable = {};
  bool operator==(const ReceiveOrder&) const = default;
};

/// What the rest of a parent folder leaves out. The paths are below that folder, such as `/a/b`.
struct RestOrder {
  StorageItem item;
  std::set<std::string> inner = {};   ///< the unit's other items, links and exclusions
  std::set<std::string> others = {};  ///< the items of this host's other sets
  /// No holes, but their names move with their own copies: UnitProject::superseded.
  std::set<std::string> superseded = {};
  bool only_read = false;
  bool first_home = false;  ///< this host has no names of its own in that folder
  /// Of `inner`: UnitProject::spared. A host that has the rest in place remembers these.
  std::set<std::string> spared = {};
  std::set<std::string> used = {};  ///< by projects, so they are no longer a host's own
  bool operator==(const RestOrder&) const = default;
};

/// Replaces the orders before it. A link without an order ends.
struct CopyOrders {
  std::vector<SendOrder> sends;
  std::vector<ReceiveOrder> receives;
  std::vector<StorageItem> left = {};  ///< of projects that run nowhere; no prune may delete them
  std::vector<RestOrder> rests = {};
  bool operator==(const CopyOrders&) const = default;
};

/// Answered by a CopierFacts with this id in `done`.
struct CopyJob {
  enum class Kind : uint8_t {
    kResume,    ///< check that the primary copies are in their places
    kClaim,     ///< what containers use on this host becomes the primary
    kPromote,   ///< the standby or closed copies become the primary
    kTake,      ///< promote each whole copy, and claim the rest, creating what is missing
    kRetire,    ///< another primary has won: close these, or set them aside
    kForget,    ///< drop the records of copies that a user has deleted
    kDiscard,   ///< delete standby copies, or the kept copy
    kProbe,     ///< fail unless the copies are there, on disks that take writes
    kCompare,   ///< say whether kRetire would set one aside; changes nothing
    kSetAside,  ///< the owner has deleted these on another host
    kVacate,    ///< turn the IgnoredData in the places of these standby copies into kept data
  };
  uint64_t id = 0;
  Kind kind = Kind::kResume;
  std::vector<StorageItem> items;
  CopyRank rank = {};                ///< that the copies get, unless theirs is higher
  uint64_t round = 0;                ///< of kPromote: the capture that they must be; 0: any
  std::vector<Lineage> winner = {};  ///< of kRetire and kCompare, by item
  std::string kept = {};             ///< of kDiscard: a KeptCopy's id
  std::string host = {};             ///< this host's name, for commands in errors
  /// Groups of `items` that may fail by themselves, while the job does all the others.
  std::vector<std::vector<StorageItem>> parts = {};
  std::vector<StorageItem> elsewhere = {};    ///< of the same unit; their primary is another host
  std::vector<StorageItem> at_own_path = {};  ///< as in ReceiveOrder
};

/// Replaces the orders before it. Files without an order stay as they are.
struct FileOrders {
  std::vector<FileOrder> projects;
};

using CopierCommand = std::variant<CopyOrders, CopyJob, FileOrders>;

/// One end of a link.
struct CopyLink {
  std::vector<StorageItem> items;
  NodeId peer;
  bool sends = false;
  /// Both ends have agreed on which is the primary, since the copier started.
  bool greeted = false;
  /// The standby has everything that was written before this. min(): not known.
  Instant current_at = Instant::min();
  bool caught_up = false;  ///< of a move: little is left to send
  int64_t total_bytes = 0;
  int64_t read_bytes = 0;  ///< of `total_bytes`, in the first pass
  int64_t sent_bytes = 0;
  uint64_t pauses = 0;
  Duration last_pause{};
  std::string error = {};       ///< why the last attempt failed; empty once one has worked
  bool lasting = false;         ///< only a user can fix `error`
  uint64_t verified = 0;        ///< the last SendOrder::verify that is done
  std::string difference = {};  ///< what that has found
  std::string flaw = {};        ///< rounds go on, but a copy lacks something
  std::string slowed = {};      ///< why rounds are slow, with the fix
  Duration longest_pause{};
  /// It is one LinkPart of the link before it, which is the sum of its parts.
  bool part = false;
  bool ranges = false;           ///< large files are read by their changed ranges
  std::string whole_reads = {};  ///< why some are not
  /// A disk is lost with writes that the standby lacks, so later writes to other disks stay here.
  bool held = false;
  Backlog backlog = {};  ///< of the end that sends
  /// Of the end that receives: the next round fits only if the whole copy is given up.
  bool wants_room = false;
  /// Of the end that sends: `flaw` is the standby's copy's, and not only the primary's disk's.
  bool flawed = false;
  /// Of the end that sends: why a promotion would show a copy to other users.
  std::string exposure = {};
  /// Both ends have it. It names one sender of one copier, and is 0 on the standby once that has
  /// closed the connection.
  uint64_t sender = 0;
  // Of the end that sends:
  Instant slow_at = Instant::min();  ///< a round took half of kLongestReplyWait
  Duration round_trip{};             ///< the shortest, in whole milliseconds
  bool sd_card = false;              ///< the standby writes to one
  bool operator==(const CopyLink&) const = default;
};

struct CopyJobEnd {
  uint64_t id = 0;
  std::string error;  ///< empty: it worked
  bool lasting = false;
  bool differs = false;                            ///< of kCompare
  std::map<StorageItem, std::string> failed = {};  ///< each item of the CopyJob::parts that did
};

/// All that the copier knows, sent whenever some of it changes.
struct CopierFacts {
  bool up = false;
  std::string fault = {};  ///< why it is not up, or cannot listen
  uint16_t port = 0;
  Copies copies = {};
  std::vector<KeptCopy> kept = {};
  std::vector<CopyLink> links = {};
  std::vector<CopyJobEnd> done = {};             ///< since the facts before
  std::map<std::string, FileReport> files = {};  ///< by project
  std::vector<FileCheck> checked = {};           ///< since the facts before
  std::vector<StorageItem> replaced = {};        ///< by a restore, since the facts before
  std::vector<IgnoredData> ignored = {};
  /// Only links have stayed current since then, and probes have passed. Not sent by the copier.
  bool routine = false;
  OutputFacts output = {};
  std::set<std::string> point_images = {};  ///< the keys of those that its restore points need
};

/// None unless this host has a whole standby or closed copy of the item.
[[nodiscard]] std::optional<Duration> own_copy_lag(const CopierFacts& facts,
                                                   const StorageItem& item, Now now);
/// Of this host's standby and closed copies, and of the standbys that it sends to.
[[nodiscard]] std::vector<CopyLag> copy_lags(const CopierFacts& facts, const NodeId& self, Now now);

}  // namespace kith
