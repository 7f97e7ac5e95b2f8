#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/hlc.h"
#include "base/ids.h"
#include "base/result.h"

namespace kith {

/// Which edit of a document this is. The greater wins, on every node alike.
struct DocVersion {
  Stamp stamp;
  NodeId author;
  uint64_t content_hash = 0;  ///< the step, then 60 bits of the key, the ancestors and the body
  auto operator<=>(const DocVersion&) const = default;

  /// Of a document of today's format. 0: an edit. 1: what follows from the edit with this stamp and
  /// author, whoever works it out; sorts directly after it, before whatever else was edited at that
  /// time. kCarriedStep: see carried_past.
  [[nodiscard]] uint8_t step() const { return static_cast<uint8_t>(content_hash >> kHashBits); }
  [[nodiscard]] static uint64_t hash_of_step(uint8_t step) { return uint64_t{step} << kHashBits; }
  static constexpr unsigned kHashBits = 60;
};

/// An earlier version of the same document that an edit knew of.
struct Ancestor {
  Stamp stamp;
  uint64_t content_hash = 0;
  auto operator<=>(const Ancestor&) const = default;
};

constexpr size_t kMaxAncestors = 16;
constexpr uint8_t kCarriedStep = 8;

/// 1: of versions that knew no steps; its content hash takes all 64 bits. Such documents keep their
/// format until they are edited, so that they are the same on every node.
constexpr uint8_t kDocumentFormat = 2;

/// One version of one replicated document. A deleted one (a tombstone) has an empty body.
struct Document {
  std::string key;  ///< `service/web`; at most kMaxRecordKey bytes, never empty
  DocVersion version;
  std::vector<Ancestor> ancestors;  ///< newest first; at most kMaxAncestors
  bool deleted = false;
  std::string body;  ///< JSON; opaque here
  uint8_t format = kDocumentFormat;

  [[nodiscard]] uint8_t step() const { return format == 1 ? uint8_t{0} : version.step(); }
};

/// What `version.content_hash` must be; the step is taken from what stands there.
[[nodiscard]] uint64_t content_hash_of(const Document& document);

/// Names one version of one document in 64 bits: the `version` of an OfferRumor, the id of a
/// conflict.
[[nodiscard]] uint64_t version_digest(std::string_view key, const DocVersion& version);

/// Docker's Version.Index: 42 bits of the stamp's milliseconds, then 11 bits of the content hash.
/// Strictly grows with every edit made by DocStore, below 2^53.
[[nodiscard]] uint64_t version_index(const DocVersion& version);

enum class Descent : uint8_t {
  kAncestor,    ///< `older` is a version that `newer` was made from
  kConcurrent,  ///< neither knew of the other
  kUnknown,     ///< `newer` has forgotten what it was made from that long ago
};
/// Requires equal keys and older.version < newer.version.
[[nodiscard]] Descent descent(const Document& older, const Document& newer);
/// Certainly versions of two objects that were created apart under one name.
[[nodiscard]] bool unrelated(const Document& a, const Document& b);
/// The body or the removal of `value`, as a version that descends from it and from `later`. Every
/// host derives the same one.
[[nodiscard]] Document carried_past(const Document& later, const Document& value);

/// Of a secret's or a config's document: such go over streams alone, each in a frame of its own.
constexpr size_t kMaxDataDocument = 768 * 1024;
/// What `encode` may come to for this key: kMaxRecordSize, or kMaxDataDocument.
[[nodiscard]] size_t max_document_size(std::string_view key);

/// The bytes that travel and are stored; at most max_document_size() long for what DocStore makes.
[[nodiscard]] Bytes encode(const Document& document);
/// kInvalid for any bytes that are not a document within the limits whose content hash is right.
/// Never throws, and allocates no more than a small multiple of the input.
[[nodiscard]] Result<Document> decode_document(ByteView envelope);

}  // namespace kith
