#include "store/doc_store.h"

#include <algorithm>
#include <tuple>

#include "base/defects.h"
#include "base/hash.h"
#include "gossip/message.h"
#include "state/kinds.h"
#include "state/records.h"

namespace kith {
namespace {

constexpr std::string_view kLostPrefix = "lost/";
/// Between two calls of forget_excess.
constexpr size_t kMaxExcessTombstones = 10'000;
constexpr std::string_view kServicePrefix = "service/";
constexpr std::string_view kRosterKeys = "roster/";
constexpr size_t kIdBytes = 8;

void append_id(Bytes& out, uint64_t id) {
  for (size_t i = 0; i < kIdBytes; ++i) out.push_back(static_cast<uint8_t>(id >> (56 - 8 * i)));
}

/// A host's clock as far as it can be true; one from beyond would use up the stamps.
WallTime believable(WallTime wall) {
  return wall < kLatestStamp.wall() ? wall : WallTime{0};
}

bool wins_over(const Document& theirs, const Document& mine) {
  const bool later = mine.version < theirs.version;
  const bool by_order = !defective(Defect::kMergeKeepsMine) && !defective(Defect::kMergeByArrival);
  if (by_order || descent(later ? mine : theirs, later ? theirs : mine) != Descent::kConcurrent)
    return later;
  return defective(Defect::kMergeByArrival);
}

bool equal_value(const Document& a, const Document& b) {
  return a.deleted == b.deleted && a.body == b.body;
}

/// Nobody misses it if it loses: what follows from an edit, if the winner knew of that edit; and
/// the removal of another object of that name.
bool unmissed(const Document& lost, const Document& won) {
  if (lost.deleted && unrelated(lost, won)) return true;
  if (lost.step() == 0 || lost.step() == kCarriedStep || lost.ancestors.empty()) return false;
  Document edit;  // only its version matters to descent()
  edit.version = {lost.ancestors[0].stamp, lost.version.author, lost.ancestors[0].content_hash};
  return edit.version == won.version || descent(edit, won) != Descent::kConcurrent;
}

/// Whoever made `later`, which sorts after it, knew of it.
bool known_to(const Document& lost, const Document& later) {
  return descent(lost, later) == Descent::kAncestor || unmissed(lost, later);
}

Document next_version(std::string_view key, const Document* parent, Stamp stamp,
                      const NodeId& author) {
  Document next;
  next.key = key;
  next.version.stamp = stamp;
  next.version.author = author;
  if (parent != nullptr) {
    next.ancestors.push_back({parent->version.stamp, parent->version.content_hash});
    const size_t rest = std::min(parent->ancestors.size(), kMaxAncestors - 1);
    next.ancestors.insert(next.ancestors.end(), parent->ancestors.begin(),
                          parent->ancestors.begin() + static_cast<std::ptrdiff_t>(rest));
  }
  return next;
}

}  // namespace

std::string lost_key(uint64_t id) {
  Bytes bytes;
  append_id(bytes, id);
  return std::string(kLostPrefix) + to_hex(bytes);
}

DocStore::DocStore(const DocStoreConfig& config, Stamp floor) : config_(config), clock_(floor) {}

void DocStore::restore(std::vector<Document> documents, std::vector<Conflict> conflicts,
                       Stamp horizon) {
  clock_.observe(horizon);
  for (Document& document : documents) {
    clock_.observe(document.version.stamp);
    if (!stored(document.key)) keep(std::move(document));
  }
  raise_watermarks(horizon);
  for (const Document* entry : list(kRosterKeys))
    if (const auto host = NodeId::from_hex(entry->key.substr(kRosterKeys.size()));
        host && *host != config_.self)
      familiar_.insert(*host);
  for (auto at = documents_.lower_bound(kServicePrefix);
       at != documents_.end() && at->first.starts_with(kServicePrefix); ++at)
    follow(at->second->key, nullptr);
  std::erase_if(documents_, [&](const auto& item) {
    const std::string_view service = service_of_rollout(item.first);
    if (service.empty() || is_present(service, item.second->version)) return false;
    digest(*item.second, false);
    return true;
  });
  for (Conflict& conflict : conflicts) {
    if (conflicts_.size() == kMaxConflicts) break;
    conflicts_.try_emplace(conflict.id(), std::move(conflict));
  }
}

void DocStore::restore_dismissed(ByteView stored) {
  dismissed_.assign(std::min(stored.size() / kIdBytes, kMaxDismissed), 0);
  for (size_t i = 0; i < dismissed_.size() * kIdBytes; ++i)
    dismissed_[i / kIdBytes] = dismissed_[i / kIdBytes] << 8 | stored[i];
}

Result<DocVersion> DocStore::put(std::string_view key, std::string body, Now now,
                                 const NodeId& author, DocEffects& out) {
  return edit(key, std::move(body), false, now, author, out);
}

Result<DocVersion> DocStore::remove(std::string_view key, Now now, const NodeId& author,
                                    DocEffects& out) {
  if (find(key) == nullptr) return fail(ErrorCode::kNotFound, std::string(key) + " not found");
  return edit(key, {}, true, now, author, out);
}

Result<DocVersion> DocStore::edit(std::string_view key, std::string body, bool deleted, Now now,
                                  const NodeId& author, DocEffects& out) {
  if (key.empty() || key.size() > kMaxRecordKey || key.substr(0, 5) == kLostPrefix)
    return fail(ErrorCode::kInvalid, "bad key: " + std::string(key.substr(0, kMaxRecordKey)));
  Document next = next_version(key, stored(key).get(), next_stamp(key, now.wall), author);
  // One less, for an automatic rollback.
  while (config_.alone && kind_of(key).removed_by == RemovedBy::kUsers &&
         next.ancestors.size() > kMaxAncestors - 2)
    next.ancestors.erase(next.ancestors.end() - 2);
  next.deleted = deleted;
  next.body = std::move(body);
  next.version.content_hash = content_hash_of(next);
  const size_t most = max_document_size(key);
  if (const size_t size = encode(next).size(); size > most)
    return fail(ErrorCode::kTooLarge, std::string(key) + ": " + std::to_string(size) +
                                          " bytes, the limit is " + std::to_string(most));
  if (const Status room = has_room(next); !room) return fail(room.error());
  const DocVersion version = next.version;
  store(std::move(next), out);
  return version;
}

Stamp DocStore::next_stamp(std::string_view key, WallTime now) const {
  HybridClock clock = clock_;
  const Stamp stamp = clock.next(believable(now));
  const auto parent = stored(key);
  if (!parent) return stamp;
  return std::max(stamp, Stamp{(parent->version.stamp.ms() + 1) << 16});
}

/// Makes it the current version: the only place that does.
void DocStore::store(Document document, DocEffects& out) {
  clock_.observe(document.version.stamp);
  settle_by(document, out);
  note_creation(document);
  const std::string key = document.key;
  Bytes envelope = encode(document);
  out.changed.push_back(key);
  out.news.push_back({key, version_digest(key, document.version), envelope});
  keep(std::move(document));
  std::erase(out.batch.purged, key);
  out.batch.documents.push_back({key, std::move(envelope)});
  out.batch.last_stamp = clock_.last();
  if (watermarks_unsaved_) save_watermarks(out);
  if (key.starts_with(kServicePrefix)) follow(key, &out);
}

void DocStore::keep(Document document) {
  take_out(document.key);
  if (document.deleted) {
    tombstones_.add(bucket_of(document.key), document);
    return digest(document, true);
  }
  const uint64_t name = version_digest(document.key, document.version);
  const auto kept = share(config_.pool, name, std::move(document));
  documents_.emplace(kept->key, kept);
  digest(*kept, true);
}

bool DocStore::take_out(std::string_view key) {
  if (const auto live = documents_.extract(key)) {
    digest(*live.mapped(), false);
    return true;
  }
  if (const auto tombstone = tombstones_.erase(bucket_of(key), key)) digest(*tombstone, false);
  return false;
}

void DocStore::erase(const std::string& key, DocEffects& out) {
  if (take_out(key)) out.changed.push_back(key);
  std::erase_if(out.batch.documents, [&](const StoreBatch::Row& row) { return row.key == key; });
  out.batch.purged.push_back(key);
  if (key.starts_with(kServicePrefix)) follow(key, &out);
}

void DocStore::follow(const std::string& key, DocEffects* out) {
  const std::string service = key.substr(kServicePrefix.size());
  const Document* document = find(key);
  const RolloutId present = document == nullptr ? RolloutId{} : rollout_of(document->body);
  if (present.none())
    rollouts_.erase(service);
  else
    rollouts_[service] = present;
  const auto record = documents_.find(rollout_key(service));
  if (out != nullptr && record != documents_.end() && !is_present(service, record->second->version))
    erase(rollout_key(service), *out);
}

bool DocStore::is_present(std::string_view service, const DocVersion& rollout) const {
  const auto at = rollouts_.find(service);
  return at != rollouts_.end() && at->second == rollout_id_of(rollout);
}

bool DocStore::fits(const Document& document) const {
  if (document.deleted) return true;
  const auto at = documents_.find(document.key);
  if (at == documents_.end() && documents_.size() >= kMaxDocuments) return false;
  const size_t freed = at == documents_.end() ? 0 : at->first.size() + at->second->body.size();
  const size_t added = document.key.size() + document.body.size();
  return added <= freed || bytes_ + added - freed <= kMaxDocumentBytes;
}

Status DocStore::has_room(const Document& document) const {
  if (fits(document)) return {};
  const bool many = documents_.size() >= kMaxDocuments;
  return fail(ErrorCode::kTooLarge,
              "the cluster holds " +
                  (many ? std::to_string(documents_.size()) + " records, its limit"
                        : std::to_string(bytes_) + " bytes of records, of " +
                              std::to_string(kMaxDocumentBytes)) +
                  ". Remove services, networks, secrets or configs that you no longer need");
}

bool DocStore::vouched_for(const Conflict& conflict, const SyncPeer* peer) const {
  const Document& lost = conflict.lost;
  return conflict.reason == ConflictReason::kOlderThanHorizon && peer != nullptr &&
         lost.version.stamp <= horizon() && !stored(lost.key) &&
         !doubts(lost.key, lost.version, peer);
}

MergeOutcome DocStore::merge(Document theirs, Now now, DocEffects& out, const SyncPeer* peer) {
  const auto mine = stored(theirs.key);
  if (mine && mine->version == theirs.version) return MergeOutcome::kKnown;
  const auto known = conflicts_.find(version_digest(theirs.key, theirs.version));
  if (known != conflicts_.end() && !vouched_for(known->second, peer)) return MergeOutcome::kKnown;
  if (!service_of_rollout(theirs.key).empty()) return merge_record(std::move(theirs), out);
  if (theirs.version.stamp > kLatestStamp) {
    if (mine && equal_value(*mine, theirs)) return MergeOutcome::kStale;
    return set_aside(std::move(theirs), ConflictReason::kFarFuture, now, out);
  }
  if (!mine) return merge_new(std::move(theirs), peer, now, out);
  if (auto both = outliving(*mine, theirs, peer)) {
    store(std::move(*both), out);
    return MergeOutcome::kApplied;
  }
  if (auto own = prevailing(*mine, theirs, peer)) {
    const DocVersion won = own->version;
    store(std::move(*own), out);
    (void)add_conflict({std::move(theirs), won, ConflictReason::kConcurrentEdit, now.wall}, out);
    return MergeOutcome::kConflict;
  }
  return wins_over(theirs, *mine) ? merge_over(*mine, std::move(theirs), now, out)
                                  : merge_under(*mine, std::move(theirs), now, out);
}

MergeOutcome DocStore::merge_new(Document theirs, const SyncPeer* peer, Now now, DocEffects& out) {
  if (theirs.deleted) {
    if (too_old_to_keep(theirs.version.stamp)) return MergeOutcome::kStale;
  } else if (peer != nullptr && doubts(theirs.key, theirs.version, peer)) {
    if (kind_of(theirs.key).removed_by == RemovedBy::kUsers) list_held_back(theirs, now, out);
    return MergeOutcome::kSetAside;
  }
  if (!fits(theirs)) return MergeOutcome::kFull;
  store(std::move(theirs), out);
  if (tombstones_.size() > config_.max_tombstones + kMaxExcessTombstones) forget_excess(now, out);
  return MergeOutcome::kApplied;
}

MergeOutcome DocStore::merge_record(Document theirs, DocEffects& out) {
  if (theirs.deleted || !is_present(service_of_rollout(theirs.key), theirs.version))
    return MergeOutcome::kStale;
  if (theirs.version.stamp > kLatestStamp) return MergeOutcome::kStale;  // as of its document
  if (const Document* mine = find(theirs.key)) {
    auto joined = join_rollouts(*mine, theirs);
    if (!joined || joined->version == mine->version) return MergeOutcome::kStale;
    theirs = std::move(*joined);
  }
  if (!fits(theirs)) return MergeOutcome::kFull;
  store(std::move(theirs), out);
  return MergeOutcome::kApplied;
}

/// Theirs is later and wins.
MergeOutcome DocStore::merge_over(const Document& mine, Document theirs, Now now, DocEffects& out) {
  if (!fits(theirs)) return MergeOutcome::kFull;
  const Descent from = descent(mine, theirs);
  const bool lost = from == Descent::kConcurrent || (from == Descent::kUnknown && !mine.deleted);
  if (lost && !equal_value(mine, theirs) && !unmissed(mine, theirs)) {
    const ConflictReason reason = from == Descent::kConcurrent ? ConflictReason::kConcurrentEdit
                                                               : ConflictReason::kHistoryTooOld;
    (void)add_conflict({mine, theirs.version, reason, now.wall}, out);
  }
  store(std::move(theirs), out);
  return MergeOutcome::kApplied;
}

/// Theirs is earlier and loses.
MergeOutcome DocStore::merge_under(const Document& mine, Document theirs, Now now,
                                   DocEffects& out) {
  if (equal_value(mine, theirs) || unmissed(theirs, mine) ||
      descent(theirs, mine) != Descent::kConcurrent)
    return MergeOutcome::kStale;
  const bool fresh = add_conflict(
      {std::move(theirs), mine.version, ConflictReason::kConcurrentEdit, now.wall}, out);
  return fresh ? MergeOutcome::kConflict : MergeOutcome::kStale;
}

MergeOutcome DocStore::set_aside(Document document, ConflictReason reason, Now now,
                                 DocEffects& out) {
  const auto mine = stored(document.key);
  const DocVersion won = mine == nullptr ? DocVersion{} : mine->version;
  (void)add_conflict({std::move(document), won, reason, now.wall}, out);
  return MergeOutcome::kSetAside;
}

/// Adds to `replaced` which of the others have to go too. False: it is the earliest itself.
bool DocStore::make_room(const Conflict& conflict, std::vector<uint64_t>& replaced) const {
  std::vector<const Conflict*> kept = {&conflict};
  size_t bytes = conflict.lost.body.size();
  for (const auto& [id, other] : conflicts_) {
    if (std::ranges::find(replaced, id) != replaced.end()) continue;
    kept.push_back(&other);
    bytes += other.lost.body.size();
  }
  std::ranges::sort(kept, {}, [](const Conflict* one) {
    const bool only_copy = one->reason == ConflictReason::kOlderThanHorizon;
    return std::tuple(only_copy, one->lost.version, std::string_view(one->lost.key));
  });
  for (size_t i = 0; kept.size() - i > kMaxConflicts || bytes > kMaxConflictBytes; ++i) {
    if (kept[i] == &conflict) return false;
    bytes -= kept[i]->lost.body.size();
    replaced.push_back(kept[i]->id());
  }
  return true;
}

/// Of one key only the versions that no other one kept knew of stay; of all, the latest that
/// kMaxConflicts and kMaxConflictBytes leave room for: so that what is kept does not hang on the
/// order of arrival, and a loser that travels is news only once.
bool DocStore::add_conflict(Conflict conflict, DocEffects& out) {
  const uint64_t id = conflict.id();
  if (conflicts_.count(id) != 0 || !kind_of(conflict.lost.key).keeps_conflicts) return false;
  if (conflict.reason == ConflictReason::kConcurrentEdit && std::ranges::count(dismissed_, id) != 0)
    return false;
  std::vector<uint64_t> replaced;
  for (const auto& [other_id, other] : conflicts_) {
    if (other.lost.key != conflict.lost.key) continue;
    if (other.lost.version < conflict.lost.version) {
      if (known_to(other.lost, conflict.lost)) replaced.push_back(other_id);
    } else if (known_to(conflict.lost, other.lost)) {
      return false;
    }
  }
  if (!make_room(conflict, replaced)) return false;
  for (const uint64_t old : replaced) settle(old, out);
  if (conflict.reason == ConflictReason::kConcurrentEdit)
    out.news.push_back({lost_key(id), id, encode(conflict.lost)});
  std::erase(out.batch.settled, id);
  out.batch.conflicts.push_back(conflict);
  conflicts_.emplace(id, std::move(conflict));
  return true;
}

void DocStore::settle(uint64_t id, DocEffects& out) {
  if (conflicts_.erase(id) == 0) return;
  std::erase_if(out.batch.conflicts, [&](const Conflict& kept) { return kept.id() == id; });
  out.batch.settled.push_back(id);
}

/// What is current now, or has the current value, or was known to who made it, is no loser.
void DocStore::settle_by(const Document& document, DocEffects& out) {
  std::vector<uint64_t> known;
  for (const auto& [id, conflict] : conflicts_) {
    const Document& lost = conflict.lost;
    if (lost.key != document.key) continue;
    const bool before = lost.version < document.version && known_to(lost, document);
    if (before || equal_value(lost, document)) known.push_back(id);
  }
  for (const uint64_t id : known) settle(id, out);
}

bool DocStore::dismiss(uint64_t conflict_id, DocEffects& out) {
  const auto conflict = conflicts_.find(conflict_id);
  if (conflict == conflicts_.end()) return false;
  // What is held back may be the only copy, and stays listed while another host has it in force.
  if (conflict->second.reason == ConflictReason::kConcurrentEdit) {
    if (dismissed_.size() == kMaxDismissed) dismissed_.erase(dismissed_.begin());
    dismissed_.push_back(conflict_id);
    Bytes row;
    for (const uint64_t id : dismissed_) append_id(row, id);
    out.batch.meta[std::string(kDismissedMeta)] = std::move(row);
  }
  settle(conflict_id, out);
  return true;
}

const Document* DocStore::find(std::string_view key) const {
  const auto at = documents_.find(key);
  return at == documents_.end() ? nullptr : at->second.get();
}

std::shared_ptr<const Document> DocStore::stored(std::string_view key) const {
  if (const auto at = documents_.find(key); at != documents_.end()) return at->second;
  auto tombstone = tombstones_.find(bucket_of(key), key);
  return tombstone ? std::make_shared<const Document>(std::move(*tombstone)) : nullptr;
}

bool DocStore::removed(std::string_view key) const {
  return !documents_.contains(key) && tombstones_.find(bucket_of(key), key).has_value();
}

std::shared_ptr<const Document> DocStore::find_any(std::string_view key) const {
  if (key.substr(0, kLostPrefix.size()) != kLostPrefix) return stored(key);
  for (const auto& [id, conflict] : conflicts_) {
    if (lost_key(id) == key) return std::make_shared<const Document>(conflict.lost);
  }
  return nullptr;
}

std::vector<const Document*> DocStore::list(std::string_view prefix) const {
  std::vector<const Document*> found;
  for (auto at = documents_.lower_bound(prefix); at != documents_.end(); ++at) {
    if (at->first.compare(0, prefix.size(), prefix) != 0) break;
    found.push_back(at->second.get());
  }
  return found;
}

std::vector<std::shared_ptr<const Document>> DocStore::snapshot() const {
  std::vector<std::shared_ptr<const Document>> live;
  for (const auto& [key, document] : documents_) live.push_back(document);
  return live;
}

std::vector<const Conflict*> DocStore::conflicts() const {
  std::vector<const Conflict*> found;
  for (const auto& [id, conflict] : conflicts_) found.push_back(&conflict);
  std::sort(found.begin(), found.end(), [](const Conflict* a, const Conflict* b) {
    return std::tie(a->lost.key, a->lost.version) < std::tie(b->lost.key, b->lost.version);
  });
  return found;
}

}  // namespace kith
