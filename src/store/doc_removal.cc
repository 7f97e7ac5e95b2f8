// What DocStore does about removals: the limit on tombstones, and documents that another store may
// have removed and forgotten. See docs/design/state.md, "Deletion".

#include <algorithm>

#include "base/defects.h"
#include "state/kinds.h"
#include "state/records.h"
#include "store/doc_store.h"

namespace kith {
namespace {

constexpr std::chrono::milliseconds kClockUnset = std::chrono::hours(24);
/// Of Defect::kAbsenceDeletes, which forgets tombstones after this time.
constexpr std::chrono::milliseconds kOldTombstoneAge = std::chrono::hours(30 * 24);

/// Whether a store with the watermarks `own` holds back a document that it lacks, when `holder` has
/// it. That host vouches for it if its watermarks show that it has seen as many removals.
bool in_doubt(std::string_view key, const DocVersion& version, const Watermarks& own,
              const NodeId& holder, const Watermarks& holders) {
  const auto covers = [&](const NodeId& host) {
    return version.stamp <= own.of(host) && holders.of(host) < own.of(host);
  };
  return kind_of(key).removed_by != RemovedBy::kNobody &&
         (covers(version.author) || covers(holder));
}

}  // namespace

// --- Tombstones --------------------------------------------------------------------------------

std::vector<Document> DocStore::removals(std::string_view prefix) const {
  std::vector<Document> found;
  for (size_t bucket = 0; bucket < kDocBuckets; ++bucket)
    tombstones_.each(bucket, {}, [&](std::string_view key, const DocVersion&) {
      if (key.starts_with(prefix)) found.push_back(*tombstones_.find(bucket, key));
    });
  return found;
}

std::optional<Document> DocStore::outliving(const Document& mine, const Document& theirs,
                                            const SyncPeer* peer) const {
  const bool mine_loses = mine.version < theirs.version;
  const Document& winner = mine_loses ? theirs : mine;
  const Document& loser = mine_loses ? mine : theirs;
  if (kind_of(mine.key).removed_by != RemovedBy::kUsers) return std::nullopt;
  // Being carried past a tombstone is no edit, so it must not undo a change that it did not know.
  const bool overtaken = winner.step() == kCarriedStep && !winner.deleted &&
                         (loser.deleted || loser.step() != kCarriedStep) &&
                         descent(loser, winner) == Descent::kConcurrent &&
                         !unrelated(winner, loser);
  if (!overtaken && !(winner.deleted && unrelated(winner, loser))) return std::nullopt;
  if (mine_loses ? may_be_removed(mine, peer) : doubts(theirs.key, theirs.version, peer))
    return std::nullopt;
  Document next = carried_past(winner, loser);
  if (encode(next).size() > max_document_size(next.key) || !fits(next)) return std::nullopt;
  return next;
}

bool DocStore::may_be_removed(const Document& mine, const SyncPeer* peer) const {
  return refusal(mine.key) != nullptr || (peer && refuses(*peer, mine.key, mine.version));
}

void DocStore::forget_excess(Now now, DocEffects& out) {
  const bool all = defective(Defect::kTombstoneForgotten);
  const bool by_age = defective(Defect::kAbsenceDeletes);
  if (tombstones_.size() <= config_.max_tombstones && !all && !by_age) return;
  std::vector<Listed> removed = versions(std::bitset<kDocBuckets>().set(), {});
  std::erase_if(removed, [](const Listed& one) { return !one.deleted; });
  if (removed.empty()) return;
  const auto stamp = [](const Listed& one) { return one.version.stamp; };
  const size_t excess = all || by_age ? removed.size() : removed.size() - config_.max_tombstones;
  const auto last = removed.begin() + static_cast<ptrdiff_t>(excess - 1);
  std::ranges::nth_element(removed, last, {}, stamp);
  const Stamp until =
      by_age ? Stamp::from_wall({now.wall.ms - kOldTombstoneAge.count()}) : stamp(*last);
  std::vector<std::string> keys;
  for (const Listed& one : removed) {
    if (stamp(one) > until) continue;
    keys.emplace_back(one.key);
    forgotten_ = std::max(forgotten_, stamp(one));
  }
  if (keys.empty()) return;
  if (!all) {
    raise_watermarks(forgotten_);
    save_watermarks(out);
  }
  for (const std::string& key : keys) erase(key, out);
}

/// The limit would remove it again.
bool DocStore::too_old_to_keep(Stamp tombstone) const {
  if (defective(Defect::kAbsenceDeletes)) return tombstone <= horizon();
  return tombstones_.size() >= config_.max_tombstones && tombstone <= forgotten_;
}

// --- Watermarks --------------------------------------------------------------------------------

/// A later document shows nothing: the two hosts may have met only after the removal.
void DocStore::raise_watermarks(Stamp forgotten) {
  if (forgotten == Stamp{}) return;
  watermarks_.raise(config_.self, forgotten);
  for (const Listed& one : versions(std::bitset<kDocBuckets>().set(), {})) {
    if (one.version.stamp > forgotten) continue;
    watermarks_.raise(one.version.author, forgotten);
    if (const auto host = NodeId::from_hex(one.key.substr(one.key.rfind('/') + 1)))
      watermarks_.raise(*host, forgotten);
  }
}

void DocStore::restore_watermarks(ByteView stored) {
  const auto read = Watermarks::decode(stored);
  // An older agent has raised the stored horizon if this host was downgraded in between.
  const bool raised = read && read->latest() < horizon();
  if (raised)
    watermarks_.raise(*read);
  else if (read)
    watermarks_ = *read;
  watermarks_unsaved_ = raised || (!read && horizon() != Stamp{});
  clock_.observe(horizon());
}

void DocStore::save_watermarks(DocEffects& out) {
  out.batch.meta[std::string(kWatermarksMeta)] = watermarks_.encode();
  out.batch.horizon = horizon();
  watermarks_unsaved_ = false;
}

bool DocStore::doubts(std::string_view key, const DocVersion& version, const SyncPeer* peer) const {
  if (version.stamp > horizon() || kind_of(key).removed_by == RemovedBy::kNobody) return false;
  if (peer == nullptr) return true;
  // Only a mark of removal keeps a host out, since it would write its entry again.
  if (key == roster_key(peer->node)) return false;
  return in_doubt(key, version, watermarks_, peer->node, peer->watermarks);
}

bool DocStore::needs_a_sync(const Document& document) const {
  return !document.deleted && doubts(document.key, document.version, nullptr) &&
         !stored(document.key);
}

bool DocStore::refuses(const SyncPeer& peer, std::string_view key,
                       const DocVersion& version) const {
  return in_doubt(key, version, peer.watermarks, config_.self, watermarks_);
}

/// An honest watermark is the stamp of a past removal. A host without a clock cannot check that.
bool DocStore::plausible(Stamp watermark, Now now) const {
  const bool clock_unset = now.wall.ms + kClockUnset.count() < clock_.last().wall().ms;
  return watermark <=
         (clock_unset ? kLatestStamp : std::max(Stamp::from_wall(now.wall), clock_.last()));
}

void DocStore::compared(const SyncPeer& peer, const std::vector<std::string>& refused,
                        bool complete, Now now, DocEffects& out) {
  if (complete) note_complete_sync(peer.node);
  if (!plausible(peer.watermarks.latest(), now)) return;
  clock_.observe(peer.watermarks.latest());  // so that the peer accepts what is written from now on
  std::map<std::string, DocRefusal, std::less<>> current;
  for (const std::string& key : refused) {
    const Document* document = find(key);
    if (document == nullptr || !refuses(peer, key, document->version)) continue;
    const DocRefusal* before = refusal(key);
    const bool open = before == nullptr || before->open;
    current[key] = {document->version, peer.node, open};
  }
  const bool agreed = current.empty();
  std::erase_if(refusals_, [&](const auto& one) {
    return one.second.by == peer.node || refusal(one.first) == nullptr;
  });
  for (auto& [key, one] : current) refusals_[key] = one;
  // With the peer's watermarks this store would vouch for what the peer refuses, and would doubt
  // what it has yet to receive.
  if (!complete || !agreed) return;
  const Watermarks before = watermarks_;
  watermarks_.raise(peer.watermarks);
  if (watermarks_ != before) save_watermarks(out);
}

const DocRefusal* DocStore::refusal(std::string_view key) const {
  const auto at = refusals_.find(key);
  const Document* document = at == refusals_.end() ? nullptr : find(key);
  return document != nullptr && document->version == at->second.version ? &at->second : nullptr;
}

std::vector<std::string> DocStore::refused_keys() const {
  std::vector<std::string> keys;
  for (const auto& [key, one] : refusals_)
    if (refusal(key) != nullptr) keys.push_back(key);
  return keys;
}

void DocStore::keep_refused(std::string_view key) {
  if (const auto at = refusals_.find(key); at != refusals_.end()) at->second.open = false;
}

void DocStore::hold_back(const std::string& key, Now now, DocEffects& out) {
  const Document* document = find(key);
  if (document == nullptr) return;
  if (kind_of(key).removed_by == RemovedBy::kUsers && !list_held_back(*document, now, out))
    return keep_refused(key);
  erase(key, out);
}

/// Such conflicts are never pushed out by others, so they get only half of the room.
bool DocStore::list_held_back(const Document& document, Now now, DocEffects& out) {
  if (conflicts_.contains(version_digest(document.key, document.version))) return true;
  size_t count = 1;
  size_t bytes = document.body.size();
  for (const auto& [id, conflict] : conflicts_) {
    if (conflict.reason != ConflictReason::kOlderThanHorizon) continue;
    ++count;
    bytes += conflict.lost.body.size();
  }
  return count <= kMaxConflicts / 2 && bytes <= kMaxConflictBytes / 2 &&
         add_conflict({document, {}, ConflictReason::kOlderThanHorizon, now.wall}, out);
}

}  // namespace kith
