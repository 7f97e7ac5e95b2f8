#include "state/document.h"

#include <algorithm>
#include <functional>

#include "base/hash.h"
#include "gossip/message.h"
#include "state/kinds.h"
#include "state/wire.h"

namespace kith {
namespace {

constexpr uint64_t kContentSeed = 0x6b697468'646f6331;  // "kithdoc1"

uint64_t hash_node(const NodeId& node) {
  return stable_hash(ByteView(node.key));
}

uint8_t step_of(uint64_t content_hash) {
  return static_cast<uint8_t>(content_hash >> DocVersion::kHashBits);
}

std::vector<Ancestor> history_of(const Document& document) {
  std::vector<Ancestor> history = {{document.version.stamp, document.version.content_hash}};
  history.insert(history.end(), document.ancestors.begin(), document.ancestors.end());
  return history;
}

/// Without the versions that it was only carried past, which are another object's.
std::vector<Ancestor> own_history(std::vector<Ancestor> history) {
  for (auto at = history.begin(); at != history.end(); ++at)
    if (step_of(at->content_hash) == kCarriedStep && at + 1 != history.end())
      at = history.erase(at + 1) - 1;
  return history;
}

Error not_a_document(std::string why) {
  return {ErrorCode::kInvalid, "not a document: " + std::move(why)};
}

}  // namespace

uint64_t content_hash_of(const Document& document) {
  uint64_t hash = stable_hash(document.key, kContentSeed);
  for (const Ancestor& ancestor : document.ancestors) {
    hash = hash_combine(hash, ancestor.stamp.value);
    hash = hash_combine(hash, ancestor.content_hash);
  }
  hash = hash_combine(hash, document.deleted ? 1 : 0);
  hash = hash_combine(hash, stable_hash(document.body));
  if (document.format == 1) return hash;
  return DocVersion::hash_of_step(document.version.step()) | hash >> (64 - DocVersion::kHashBits);
}

uint64_t version_digest(std::string_view key, const DocVersion& version) {
  uint64_t hash = hash_combine(stable_hash(key), version.stamp.value);
  hash = hash_combine(hash, hash_node(version.author));
  return hash_combine(hash, version.content_hash);
}

uint64_t version_index(const DocVersion& version) {
  constexpr uint64_t kHashBits = 11;
  return version.stamp.ms() << kHashBits | (version.content_hash & ((1U << kHashBits) - 1));
}

Descent descent(const Document& older, const Document& newer) {
  const Ancestor wanted{older.version.stamp, older.version.content_hash};
  if (std::find(newer.ancestors.begin(), newer.ancestors.end(), wanted) != newer.ancestors.end())
    return Descent::kAncestor;
  const bool forgot =
      newer.ancestors.size() == kMaxAncestors && older.version.stamp < newer.ancestors.back().stamp;
  return forgot ? Descent::kUnknown : Descent::kConcurrent;
}

bool unrelated(const Document& a, const Document& b) {
  const std::vector<Ancestor> of_a = history_of(a);
  const std::vector<Ancestor> of_b = history_of(b);
  const std::vector<Ancestor> own = own_history(of_a);
  if (std::ranges::find_first_of(own, own_history(of_b)) != own.end() ||
      std::ranges::count(of_a, of_b.front()) + std::ranges::count(of_b, of_a.front()) != 0)
    return false;
  // A history of full length may have lost its beginning.
  const bool whole_a = a.ancestors.size() < kMaxAncestors;
  const bool whole_b = b.ancestors.size() < kMaxAncestors;
  return (whole_a && (whole_b || of_a.back().stamp > of_b.back().stamp)) ||
         (whole_b && of_b.back().stamp > of_a.back().stamp);
}

Document carried_past(const Document& later, const Document& value) {
  Document next = value;
  next.format = kDocumentFormat;
  // Of two versions of the value that meet the same tombstone, the later must stay the later.
  next.version = {{(later.version.stamp.ms() + 1 + value.ancestors.size()) << 16},
                  value.version.author,
                  DocVersion::hash_of_step(kCarriedStep)};
  // A tombstone keeps both histories, so that it deletes both objects.
  next.ancestors = history_of(later);
  if (!value.deleted) next.ancestors.resize(1);
  std::ranges::copy(history_of(value), std::back_inserter(next.ancestors));
  std::ranges::sort(next.ancestors, std::greater());
  const auto same_step = [](const Ancestor& a, const Ancestor& b) {
    return a.stamp == b.stamp && step_of(a.content_hash) == step_of(b.content_hash);
  };
  next.ancestors.erase(std::ranges::unique(next.ancestors, same_step).begin(),
                       next.ancestors.end());
  if (next.ancestors.size() > kMaxAncestors) next.ancestors.resize(kMaxAncestors);
  next.version.content_hash = content_hash_of(next);
  return next;
}

size_t max_document_size(std::string_view key) {
  return kind_of(key).max_size;
}

Bytes encode(const Document& document) {
  wire::Buffer buffer;
  wire::Packer packer(buffer);
  packer.pack_array(8);
  packer.pack(document.format);
  wire::pack_text(packer, document.key);
  packer.pack(document.version.stamp.value);
  wire::pack_node(packer, document.version.author);
  packer.pack(document.version.content_hash);
  packer.pack_array(static_cast<uint32_t>(2 * document.ancestors.size()));
  for (const Ancestor& ancestor : document.ancestors) {
    packer.pack(ancestor.stamp.value);
    packer.pack(ancestor.content_hash);
  }
  packer.pack(document.deleted);
  wire::pack_text(packer, document.body);
  return buffer.take();
}

Result<Document> decode_document(ByteView envelope) {
  if (envelope.size() > kMaxDataDocument) return fail(not_a_document("over 768 KiB"));
  const auto handle = wire::parse(envelope);
  if (!handle) return fail(not_a_document("not msgpack"));
  Document document;
  wire::Elements elements(handle->get());
  elements >> document.format >> document.key >> document.version.stamp.value >>
      document.version.author >> document.version.content_hash;
  if (document.format < 1 || document.format > kDocumentFormat)
    return fail(not_a_document("unknown format"));
  if (const msgpack::object* list = elements.next(); list != nullptr) {
    wire::Elements ancestors(*list);
    if (ancestors.left() > 2 * kMaxAncestors) return fail(not_a_document("too many ancestors"));
    while (ancestors.left() > 0) {
      Ancestor ancestor;
      ancestors >> ancestor.stamp.value >> ancestor.content_hash;
      document.ancestors.push_back(ancestor);
    }
    if (!ancestors.good()) return fail(not_a_document("bad ancestors"));
  }
  elements >> document.deleted >> document.body;
  if (!elements.good()) return fail(not_a_document("a field is missing or of the wrong type"));
  if (document.key.empty() || document.key.size() > kMaxRecordKey)
    return fail(not_a_document("bad key"));
  if (envelope.size() > max_document_size(document.key))
    return fail(not_a_document("over 64 KiB, and neither secret nor config"));
  if (document.key.starts_with("node/") || document.key.starts_with("lost/"))
    return fail(not_a_document("its key is for what is no document"));
  if (document.deleted && !document.body.empty()) return fail(not_a_document("bad tombstone"));
  Ancestor younger{document.version.stamp, document.version.content_hash};
  for (const Ancestor& ancestor : document.ancestors) {
    // What follows from an edit has its stamp, and a later step.
    const bool follows = ancestor.stamp == younger.stamp &&
                         step_of(ancestor.content_hash) < step_of(younger.content_hash);
    if (!(ancestor.stamp < younger.stamp) && !follows)
      return fail(not_a_document("not later than its ancestors"));
    younger = ancestor;
  }
  if (content_hash_of(document) != document.version.content_hash)
    return fail(not_a_document("its content hash is wrong"));
  return document;
}

}  // namespace kith
