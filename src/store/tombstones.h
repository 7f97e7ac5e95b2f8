#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "state/document.h"

namespace kith {

constexpr size_t kDocBuckets = 256;

/// The deleted documents of a store, packed so that years of removals take little memory: 24 bytes,
/// the key, and 16 bytes for each ancestor. The caller chooses each key's bucket.
class Tombstones {
 public:
  /// `key` is valid until the next change.
  using Visit = std::function<void(std::string_view key, const DocVersion& version)>;

  /// Requires a deleted document whose key has no tombstone here.
  void add(size_t bucket, const Document& document);
  /// Returns what it has erased.
  std::optional<Document> erase(size_t bucket, std::string_view key);
  [[nodiscard]] std::optional<Document> find(size_t bucket, std::string_view key) const;
  /// Those of the bucket that are stamped `since` or later, in no order.
  void each(size_t bucket, Stamp since, const Visit& visit) const;
  [[nodiscard]] size_t size() const { return size_; }

  /// The start of the period, of about 19 hours, that contains `stamp`.
  [[nodiscard]] static Stamp period_of(Stamp stamp);
  /// A digest of all that are stamped before `period`, which is a result of period_of.
  [[nodiscard]] uint64_t digest_before(Stamp period) const;

 private:
  struct Entry;
  /// Reads the entry at `offset`.
  [[nodiscard]] Entry entry_at(size_t bucket, size_t offset) const;
  [[nodiscard]] std::optional<Entry> locate(size_t bucket, std::string_view key) const;
  [[nodiscard]] Document unpack(const Entry& entry) const;

  std::array<std::vector<char>, kDocBuckets> buckets_;
  std::vector<NodeId> authors_;
  std::map<NodeId, uint32_t> author_numbers_;
  std::map<Stamp, uint64_t> periods_;  ///< the sum of each one's version digests
  uint64_t sum_ = 0;                   ///< of all periods
  size_t size_ = 0;
};

}  // namespace kith
