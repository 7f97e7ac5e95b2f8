// The digests of DocStore, and the codec and small parts of what it hands out.

#include <algorithm>

#include "base/hash.h"
#include "gossip/message.h"
#include "state/rollout_doc.h"
#include "state/wire.h"
#include "store/doc_store.h"

namespace kith {

std::string_view to_string(ConflictReason reason) {
  switch (reason) {
    case ConflictReason::kConcurrentEdit:
      return "edited on both sides";
    case ConflictReason::kFarFuture:
      return "stamped in the far future";
    case ConflictReason::kOlderThanHorizon:
      return "ignored, because it may have been removed while a host was away";
    case ConflictReason::kHistoryTooOld:
      return "replaced by a version many edits later";
  }
  return "unknown";
}

Bytes encode(const Conflict& conflict) {
  wire::Buffer buffer;
  wire::Packer packer(buffer);
  packer.pack_array(6);
  wire::pack_bytes(packer, encode(conflict.lost));
  packer.pack(conflict.won.stamp.value);
  wire::pack_node(packer, conflict.won.author);
  packer.pack(conflict.won.content_hash);
  packer.pack(static_cast<uint8_t>(conflict.reason));
  packer.pack(conflict.at.ms);
  return buffer.take();
}

Result<Conflict> decode_conflict(ByteView bytes) {
  const auto handle = wire::parse(bytes);
  if (!handle) return fail(ErrorCode::kInvalid, "not a conflict: not msgpack");
  Conflict conflict;
  Bytes lost;
  wire::Elements elements(handle->get());
  elements >> lost >> conflict.won.stamp.value >> conflict.won.author >> conflict.won.content_hash;
  const msgpack::object* reason = elements.next();
  elements >> conflict.at.ms;
  if (!elements.good() ||
      !wire::read_enum(*reason, conflict.reason, ConflictReason::kHistoryTooOld))
    return fail(ErrorCode::kInvalid, "not a conflict: a field is missing or of the wrong type");
  Result<Document> document = decode_document(lost);
  if (!document) return fail(document.error());
  conflict.lost = std::move(*document);
  return conflict;
}

bool StoreBatch::empty() const {
  return documents.empty() && purged.empty() && conflicts.empty() && settled.empty() && !horizon &&
         !last_stamp && meta.empty();
}

void StoreBatch::append(StoreBatch&& later) {
  for (const Row& row : later.documents) std::erase(purged, row.key);
  for (const std::string& key : later.purged)
    std::erase_if(documents, [&](const Row& row) { return row.key == key; });
  for (const Conflict& conflict : later.conflicts) std::erase(settled, conflict.id());
  for (const uint64_t id : later.settled)
    std::erase_if(conflicts, [&](const Conflict& conflict) { return conflict.id() == id; });
  const auto move_all = [](auto& from, auto& to) {
    to.insert(to.end(), std::make_move_iterator(from.begin()), std::make_move_iterator(from.end()));
  };
  move_all(later.documents, documents);
  move_all(later.purged, purged);
  move_all(later.conflicts, conflicts);
  move_all(later.settled, settled);
  if (later.horizon) horizon = later.horizon;
  if (later.last_stamp) last_stamp = later.last_stamp;
  for (auto& [key, value] : later.meta) meta.insert_or_assign(key, std::move(value));
}

void DocStore::digest(const Document& document, bool add) {
  const uint64_t part =
      hash_combine(config_.digest_seed, version_digest(document.key, document.version));
  const size_t index = bucket_of(document.key);
  uint64_t& bucket = buckets_[index];
  bucket = add ? bucket + part : bucket - part;
  sum_ = add ? sum_ + part : sum_ - part;
  if (document.deleted) return;
  if (add)
    in_bucket_[index].push_back(&document);
  else
    std::erase(in_bucket_[index], &document);
  const size_t size = document.key.size() + document.body.size();
  bytes_ = add ? bytes_ + size : bytes_ - size;
}

uint64_t DocStore::root() const {
  return hash_combine(config_.digest_seed, horizon().value) + sum_;
}

size_t DocStore::bucket_of(std::string_view key) const {
  return static_cast<size_t>(stable_hash(key, config_.digest_seed) % kDocBuckets);
}

std::vector<DocStore::Listed> DocStore::versions(const std::bitset<kDocBuckets>& set,
                                                 Stamp removed_since) const {
  std::vector<Listed> found;
  for (size_t i = 0; i < kDocBuckets; ++i)
    if (set.test(i))
      for (const Document* document : in_bucket_[i])
        found.push_back({document->key, document->version});
  for (size_t i = 0; i < kDocBuckets; ++i)
    if (set.test(i))
      tombstones_.each(i, removed_since, [&](std::string_view key, const DocVersion& version) {
        found.push_back({key, version, true});
      });
  return found;
}

bool DocStore::wants(std::string_view key, const DocVersion& version, const SyncPeer* peer) const {
  if (const auto known = conflicts_.find(version_digest(key, version)); known != conflicts_.end())
    return vouched_for(known->second, peer);
  const auto mine = stored(key);
  if (mine && mine->version == version) return false;
  if (const std::string_view service = service_of_rollout(key); !service.empty()) {
    // Of a rollout that is not begun here its service's document may come in the same exchange.
    const auto begun = rollouts_.find(service);
    return begun == rollouts_.end() || begun->second <= rollout_id_of(version);
  }
  if (!mine || mine->version < version) return true;
  Document older;  // only its version matters to descent()
  older.version = version;
  return descent(older, *mine) == Descent::kConcurrent;
}

bool DocStore::wants_offer(std::string_view key, uint64_t version) const {
  if (conflicts_.count(version) != 0) return false;
  const auto mine = stored(key);
  return !mine || version_digest(key, mine->version) != version;
}

bool DocStore::digests_hold() const {
  DocStore fresh(config_);
  for (const auto& [key, document] : documents_) fresh.digest(*document, true);
  for (const Document& tombstone : removals({})) fresh.digest(tombstone, true);
  return fresh.buckets_ == buckets_ && fresh.sum_ == sum_ && fresh.bytes_ == bytes_;
}

}  // namespace kith
