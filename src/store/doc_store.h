#pragma once

#include <array>
#include <bitset>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/hlc.h"
#include "base/instant.h"
#include "base/pool.h"
#include "base/result.h"
#include "state/document.h"
#include "state/rollout_doc.h"
#include "store/tombstones.h"
#include "store/watermarks.h"

namespace kith {

constexpr size_t kMaxDocuments = 20'000;    ///< live ones
constexpr size_t kMaxTombstones = 200'000;  ///< beyond it the oldest are forgotten
constexpr std::string_view kWatermarksMeta = "watermarks";
constexpr std::string_view kDismissedMeta = "dismissed";
constexpr size_t kMaxDismissed = 1024;                   ///< beyond it the oldest are forgotten
constexpr size_t kMaxDocumentBytes = 128 * 1024 * 1024;  ///< of all keys and bodies
constexpr size_t kMaxConflicts = 256;
constexpr size_t kMaxConflictBytes = 32 * 1024 * 1024;  ///< of the losers' bodies
/// The year 2100. No host's clock is believed beyond it, and no stamp from beyond is taken in.
constexpr Stamp kLatestStamp{(4'102'444'800'000 - 1'577'836'800'000ULL) << 16};

enum class ConflictReason : uint8_t {
  kConcurrentEdit,    ///< edited on both sides
  kFarFuture,         ///< stamped after kLatestStamp; not applied
  kOlderThanHorizon,  ///< held back: it may have been removed, and its tombstone forgotten
  kHistoryTooOld,     ///< replaced by a version that no longer knows whether it descends from it
};
/// A few readable words: `edited on both sides`.
[[nodiscard]] std::string_view to_string(ConflictReason reason);

/// A version that did not make it, kept on this node for people to look at.
struct Conflict {
  Document lost;
  DocVersion won;  ///< what stood here when it lost; a zero stamp if nothing did
  ConflictReason reason = ConflictReason::kConcurrentEdit;
  WallTime at;  ///< when this node noticed
  [[nodiscard]] uint64_t id() const { return version_digest(lost.key, lost.version); }
};
[[nodiscard]] Bytes encode(const Conflict& conflict);
[[nodiscard]] Result<Conflict> decode_conflict(ByteView bytes);

/// The key under which a conflict's loser travels: `lost/<hex of its id>`.
[[nodiscard]] std::string lost_key(uint64_t conflict_id);

/// What one or more calls want on disk, as one transaction: Database::write takes it.
struct StoreBatch {
  struct Row {
    std::string key;
    Bytes envelope;
  };
  std::vector<Row> documents;         ///< insert or replace
  std::vector<std::string> purged;    ///< delete; after `documents`
  std::vector<Conflict> conflicts;    ///< insert or replace, by id
  std::vector<uint64_t> settled;      ///< ids of conflicts to delete; after `conflicts`
  std::optional<Stamp> horizon;       ///< the latest watermark
  std::optional<Stamp> last_stamp;    ///< floor of the clock at the next start
  std::map<std::string, Bytes> meta;  ///< anything else; an empty value deletes the key
  [[nodiscard]] bool empty() const;
  /// Appends what came later.
  void append(StoreBatch&& later);
};

/// A version that should be told to others: as a RecordRumor if small, else as an OfferRumor.
struct DocNews {
  std::string key;       ///< the document's; of a conflict's loser its lost_key
  uint64_t version = 0;  ///< version_digest
  Bytes envelope;
};

/// What the caller does after each call: persist `batch`, and only then acknowledge to a client;
/// gossip `news`; look again at what hangs on `changed`.
struct DocEffects {
  std::vector<std::string> changed;
  StoreBatch batch;
  std::vector<DocNews> news;
};

enum class MergeOutcome : uint8_t {
  kApplied,   ///< it is the current version now; what it replaced may have become a conflict
  kKnown,     ///< exactly this version was here, as current or as a conflict
  kStale,     ///< an ancestor of what is here, or equal in value but earlier
  kConflict,  ///< it lost against an edit that did not know of it
  kSetAside,  ///< from the far future, or possibly removed: not applied
  kFull,      ///< kMaxDocuments or kMaxDocumentBytes reached
};

/// The other side of a sync.
struct SyncPeer {
  NodeId node;
  Watermarks watermarks = {};
};

/// A peer lacks a live document and does not take it, because it may have removed it long ago.
struct DocRefusal {
  DocVersion version;
  NodeId by;
  bool open = false;  ///< the caller has yet to choose between hold_back and keep_refused
};

struct DocStoreConfig {
  uint64_t digest_seed = 0;  ///< equal on all nodes of a cluster, whatever key each has
  size_t max_tombstones = kMaxTombstones;
  Pool* pool = nullptr;
  NodeId self = {};  ///< the host of this store
  /// The other hosts that are up. Without it, the later of two objects of one name always wins.
  std::function<std::vector<NodeId>()> reachable = {};
  /// With `reachable`: this host runs tasks, and has not just booted.
  std::function<bool()> serves = {};
  bool alone = false;  ///< edits are made as for a store that `is_alone`
};

/// The replicated documents: a pure, commutative, idempotent merge, last writer by DocVersion.
/// What is taken in does not hang on this host's clock: whoever's is wrong, all hold the same. A
/// clock ahead draws everybody's stamps ahead, which still grow with each edit.
/// Two stores that took in the same documents in any order are equal and have equal roots, but for
/// records of rollouts and unrelated objects of one name, which a second exchange makes equal;
/// equal roots mean equal stores but for a chance of 2^-64.
/// Only a tombstone deletes, and only the object that it descends from. A store of the larger side
/// answers a later, unrelated object of one name with a still later version of its own.
/// The record of a rollout (rollout_doc.h) is kept while the service's document here names that
/// rollout, and no longer: so it has no tombstone. One that comes before
/// its service's document is left to the next exchange. Two of one rollout are joined.
/// What follows from an edit (a step beyond 0) is a conflict only if the edit would be one: nobody
/// asked for it.
class DocStore {
 public:
  /// `floor`: the last persisted stamp; nothing earlier is ever given to an edit.
  explicit DocStore(const DocStoreConfig& config, Stamp floor = {});

  /// Puts back what was on disk, before any other call.
  void restore(std::vector<Document> documents, std::vector<Conflict> conflicts, Stamp horizon);
  /// After `restore`: the meta row kWatermarksMeta. Without one, the horizon is the watermark of
  /// the hosts that the documents up to it name, and the next change stores that.
  void restore_watermarks(ByteView stored);
  /// After `restore`: the meta row kDismissedMeta.
  void restore_dismissed(ByteView stored);

  /// Makes the next version of a document: later by at least 1 ms than what it edits, whatever the
  /// clock says. kTooLarge: the record, or has_room. On error nothing has changed.
  [[nodiscard]] Result<DocVersion> put(std::string_view key, std::string body, Now now,
                                       const NodeId& author, DocEffects& out);
  /// The stamp that `put` would give now.
  [[nodiscard]] Stamp next_stamp(std::string_view key, WallTime now) const;
  /// Leaves a tombstone. kNotFound: there is no such live document.
  [[nodiscard]] Result<DocVersion> remove(std::string_view key, Now now, const NodeId& author,
                                          DocEffects& out);

  /// Takes in a version made elsewhere (decode_document has checked it). Without a `peer`, the
  /// caller has asked `needs_a_sync` or made the version itself.
  MergeOutcome merge(Document document, Now now, DocEffects& out, const SyncPeer* peer = nullptr);

  /// Forgets the oldest tombstones beyond the limit, and raises the watermark past them. Cheap
  /// below the limit; call every few minutes.
  void forget_excess(Now now, DocEffects& out);
  /// Whether a live version from `peer` may be of an object whose tombstone was forgotten here.
  /// Null: it comes by gossip, so nobody vouches for it.
  [[nodiscard]] bool doubts(std::string_view key, const DocVersion& version,
                            const SyncPeer* peer) const;
  /// Whether a version that came by gossip must be ignored, since only a sync can vouch for it.
  [[nodiscard]] bool needs_a_sync(const Document& document) const;
  /// Whether `peer` would not take this live version if it lacks the key.
  [[nodiscard]] bool refuses(const SyncPeer& peer, std::string_view key,
                             const DocVersion& version) const;
  /// A sync has ended. `refused`: the keys that the peer lacks and refuses. If there are none and
  /// the sync was `complete`, takes over the peer's watermarks. Removes nothing.
  void compared(const SyncPeer& peer, const std::vector<std::string>& refused, bool complete,
                Now now, DocEffects& out);
  /// Null unless the current version was refused since this store was made.
  [[nodiscard]] const DocRefusal* refusal(std::string_view key) const;
  [[nodiscard]] std::vector<std::string> refused_keys() const;
  /// Ends an open refusal: the document stays in force here.
  void keep_refused(std::string_view key);
  /// Ends an open refusal: a user's document moves to the conflicts, or stays if they are full. One
  /// that agents write is dropped.
  void hold_back(const std::string& key, Now now, DocEffects& out);
  /// Forgets a conflict. An overwritten change is not listed again when a rumor or a host that was
  /// away brings it once more. False if there is none of that id.
  bool dismiss(uint64_t conflict_id, DocEffects& out);

  /// A live document; null if there is none. Valid until the next change of the store.
  [[nodiscard]] const Document* find(std::string_view key) const;
  /// As find, tombstones included, and the losers of conflicts by their lost_key.
  [[nodiscard]] std::shared_ptr<const Document> find_any(std::string_view key) const;
  /// Whether the key has a tombstone.
  [[nodiscard]] bool removed(std::string_view key) const;
  /// Tombstones whose key starts with `prefix`, in no order. Reads all tombstones.
  [[nodiscard]] std::vector<Document> removals(std::string_view prefix) const;
  /// Live documents whose key starts with `prefix`, ordered by key.
  [[nodiscard]] std::vector<const Document*> list(std::string_view prefix) const;
  /// Every live document, ordered by key. Copies none, and later changes do not affect it.
  [[nodiscard]] std::vector<std::shared_ptr<const Document>> snapshot() const;
  /// Ordered by (key, version).
  [[nodiscard]] std::vector<const Conflict*> conflicts() const;
  /// kTooLarge, in words for people, if this version of its key would be beyond kMaxDocuments or
  /// kMaxDocumentBytes here.
  [[nodiscard]] Status has_room(const Document& document) const;
  /// It has never had another host. Its edits then keep the beginning of each history, so that a
  /// cluster can tell that they are not of its own objects.
  [[nodiscard]] bool is_alone() const { return familiar_.empty() && list("roster/").size() <= 1; }
  /// Tombstones included.
  [[nodiscard]] size_t size() const { return documents_.size() + tombstones_.size(); }
  [[nodiscard]] const Tombstones& tombstones() const { return tombstones_; }
  /// Of the live documents' keys and bodies.
  [[nodiscard]] size_t bytes() const { return bytes_; }
  [[nodiscard]] const Watermarks& watermarks() const { return watermarks_; }
  /// The latest watermark.
  [[nodiscard]] Stamp horizon() const { return watermarks_.latest(); }
  [[nodiscard]] Stamp last_stamp() const { return clock_.last(); }

  /// Digest of every document, tombstones included, and of the horizon: on every ping and ack.
  [[nodiscard]] uint64_t root() const;
  /// kDocBuckets digests; equal ones hold equal documents.
  [[nodiscard]] const std::array<uint64_t, kDocBuckets>& buckets() const { return buckets_; }
  [[nodiscard]] size_t bucket_of(std::string_view key) const;
  struct Listed {
    std::string_view key;  ///< valid until the next change of the store
    DocVersion version;
    bool deleted = false;
  };
  /// Of the buckets that are set: the live documents, then the tombstones from `removed_since` on.
  [[nodiscard]] std::vector<Listed> versions(const std::bitset<kDocBuckets>& set,
                                             Stamp removed_since) const;
  /// Whether taking in this version could change anything here.
  [[nodiscard]] bool wants(std::string_view key, const DocVersion& version,
                           const SyncPeer* peer = nullptr) const;
  /// Whether an OfferRumor names a version that is not here: then fetch it.
  [[nodiscard]] bool wants_offer(std::string_view key, uint64_t version) const;

  /// The digests once more from nothing, for tests: true if they are what is kept.
  [[nodiscard]] bool digests_hold() const;

 private:
  using Documents =
      std::map<std::string_view, std::shared_ptr<const Document>>;  // by their own keys

  Result<DocVersion> edit(std::string_view key, std::string body, bool deleted, Now now,
                          const NodeId& author, DocEffects& out);
  /// Live or deleted.
  [[nodiscard]] std::shared_ptr<const Document> stored(std::string_view key) const;
  /// In the place of what has its key.
  void keep(Document document);
  /// Takes out what has this key, live or deleted. True if it was live.
  bool take_out(std::string_view key);
  void store(Document document, DocEffects& out);
  void erase(const std::string& key, DocEffects& out);
  /// Adds a document that is kept to its bucket, the digests and the size, or takes it off.
  void digest(const Document& document, bool add);
  [[nodiscard]] bool fits(const Document& document) const;
  /// After the document of a service changed: which rollout is its own now.
  void follow(const std::string& key, DocEffects* out);
  [[nodiscard]] bool is_present(std::string_view service, const DocVersion& rollout) const;
  [[nodiscard]] bool plausible(Stamp watermark, Now now) const;
  [[nodiscard]] bool too_old_to_keep(Stamp tombstone) const;
  /// Whether a version that is listed as held back may be taken in after all.
  [[nodiscard]] bool vouched_for(const Conflict& conflict, const SyncPeer* peer) const;
  /// What takes the place of both if the later is the tombstone of another object of that name.
  [[nodiscard]] std::optional<Document> outliving(const Document& mine, const Document& theirs,
                                                  const SyncPeer* peer) const;
  /// Whether a forgotten tombstone may be the missing link between the two histories.
  [[nodiscard]] bool may_be_removed(const Document& mine, const SyncPeer* peer) const;
  /// Hosts, with this one.
  struct Sides {
    size_t roster = 1;    ///< that are familiar
    size_t familiar = 1;  ///< of those, the reachable ones
    size_t strangers = 0;
    [[nodiscard]] bool has_majority() const { return 2 * familiar > roster; }
  };
  [[nodiscard]] Sides sides() const;
  void note_complete_sync(const NodeId& peer);
  /// Call before a version is stored.
  void note_creation(const Document& document);
  /// The version that keeps `mine` in force against another object of its name.
  [[nodiscard]] std::optional<Document> prevailing(const Document& mine, const Document& theirs,
                                                   const SyncPeer* peer) const;
  /// Raises the watermark of each host that a document up to `forgotten` names.
  void raise_watermarks(Stamp forgotten);
  void save_watermarks(DocEffects& out);
  bool list_held_back(const Document& document, Now now, DocEffects& out);
  bool add_conflict(Conflict conflict, DocEffects& out);
  [[nodiscard]] bool make_room(const Conflict& conflict, std::vector<uint64_t>& replaced) const;
  void settle(uint64_t conflict_id, DocEffects& out);
  void settle_by(const Document& document, DocEffects& out);
  MergeOutcome set_aside(Document document, ConflictReason reason, Now now, DocEffects& out);
  MergeOutcome merge_new(Document theirs, const SyncPeer* peer, Now now, DocEffects& out);
  MergeOutcome merge_record(Document theirs, DocEffects& out);
  MergeOutcome merge_over(const Document& mine, Document theirs, Now now, DocEffects& out);
  MergeOutcome merge_under(const Document& mine, Document theirs, Now now, DocEffects& out);

  DocStoreConfig config_;
  HybridClock clock_;
  Documents documents_;  // live
  Tombstones tombstones_;
  std::map<std::string, RolloutId, std::less<>> rollouts_;  // the present one, by service
  std::map<uint64_t, Conflict> conflicts_;                  // by id
  std::vector<uint64_t> dismissed_;                         // ids of conflicts, the oldest first
  Watermarks watermarks_;
  bool watermarks_unsaved_ = false;
  Stamp forgotten_;  // the latest tombstone that forget_excess has erased
  std::map<std::string, DocRefusal, std::less<>> refusals_;
  std::set<NodeId> familiar_;  // the other hosts of the stored roster, and of each complete sync
  // By key: whether this host had a majority when it first stored the object. For those from before
  // its start: whether it had one at its first complete sync.
  std::map<std::string, bool> made_in_majority_;
  std::optional<bool> started_in_majority_;
  std::array<uint64_t, kDocBuckets> buckets_{};
  std::array<std::vector<const Document*>, kDocBuckets> in_bucket_;  // live
  uint64_t sum_ = 0;                                                 // of the buckets
  size_t bytes_ = 0;
};

}  // namespace kith
