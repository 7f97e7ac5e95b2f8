#include "store/tombstones.h"

#include <cassert>
#include <cstring>

namespace kith {
namespace {

/// An entry is this header, its key, and its ancestors.
struct TombstoneHeader {
  uint64_t stamp = 0;
  uint64_t content_hash = 0;
  uint32_t author = 0;
  uint16_t key_size = 0;
  uint8_t ancestors = 0;
  uint8_t format = 0;
};

constexpr unsigned kPeriodBits = 16 + 26;  // a stamp's logical count, and 2^26 ms

}  // namespace

struct Tombstones::Entry {
  TombstoneHeader header;
  std::string_view key;
  size_t offset = 0;
  size_t size = 0;
};

Tombstones::Entry Tombstones::entry_at(size_t bucket, size_t offset) const {
  const char* at = buckets_[bucket].data() + offset;
  Entry entry;
  std::memcpy(&entry.header, at, sizeof entry.header);
  entry.key = {at + sizeof entry.header, entry.header.key_size};
  entry.offset = offset;
  entry.size = sizeof entry.header + entry.key.size() + entry.header.ancestors * sizeof(Ancestor);
  return entry;
}

std::optional<Tombstones::Entry> Tombstones::locate(size_t bucket, std::string_view key) const {
  for (size_t offset = 0; offset < buckets_[bucket].size();) {
    const Entry entry = entry_at(bucket, offset);
    if (entry.key == key) return entry;
    offset += entry.size;
  }
  return std::nullopt;
}

Document Tombstones::unpack(const Entry& entry) const {
  Document document;
  document.key = entry.key;
  document.version = {
      {entry.header.stamp}, authors_[entry.header.author], entry.header.content_hash};
  document.ancestors.resize(entry.header.ancestors);
  const char* at = entry.key.data() + entry.key.size();
  for (Ancestor& ancestor : document.ancestors) {
    std::memcpy(&ancestor, at, sizeof ancestor);
    at += sizeof ancestor;
  }
  document.deleted = true;
  document.format = entry.header.format;
  return document;
}

void Tombstones::add(size_t bucket, const Document& document) {
  assert(document.deleted && document.ancestors.size() <= kMaxAncestors);
  const auto [author, fresh] =
      author_numbers_.try_emplace(document.version.author, static_cast<uint32_t>(authors_.size()));
  if (fresh) authors_.push_back(document.version.author);
  const TombstoneHeader header{document.version.stamp.value,
                               document.version.content_hash,
                               author->second,
                               static_cast<uint16_t>(document.key.size()),
                               static_cast<uint8_t>(document.ancestors.size()),
                               document.format};
  std::vector<char>& bytes = buckets_[bucket];
  const size_t size = bytes.size() + sizeof header + document.key.size() +
                      document.ancestors.size() * sizeof(Ancestor);
  if (size > bytes.capacity()) bytes.reserve(size + size / 32);  // doubling would waste a third
  const auto append = [&](const void* data, size_t length) {
    const auto* from = static_cast<const char*>(data);
    bytes.insert(bytes.end(), from, from + length);
  };
  append(&header, sizeof header);
  append(document.key.data(), document.key.size());
  for (const Ancestor& ancestor : document.ancestors) append(&ancestor, sizeof ancestor);
  const uint64_t digest = version_digest(document.key, document.version);
  periods_[period_of(document.version.stamp)] += digest;
  sum_ += digest;
  ++size_;
}

std::optional<Document> Tombstones::erase(size_t bucket, std::string_view key) {
  const auto entry = locate(bucket, key);
  if (!entry) return std::nullopt;
  Document document = unpack(*entry);
  const auto from = buckets_[bucket].begin() + static_cast<ptrdiff_t>(entry->offset);
  buckets_[bucket].erase(from, from + static_cast<ptrdiff_t>(entry->size));
  const auto period = periods_.try_emplace(period_of(document.version.stamp)).first;
  const uint64_t digest = version_digest(document.key, document.version);
  period->second -= digest;
  sum_ -= digest;
  if (period->second == 0) periods_.erase(period);
  --size_;
  return document;
}

std::optional<Document> Tombstones::find(size_t bucket, std::string_view key) const {
  const auto entry = locate(bucket, key);
  return entry ? std::optional(unpack(*entry)) : std::nullopt;
}

void Tombstones::each(size_t bucket, Stamp since, const Visit& visit) const {
  for (size_t offset = 0; offset < buckets_[bucket].size();) {
    const Entry entry = entry_at(bucket, offset);
    const TombstoneHeader& header = entry.header;
    if (header.stamp >= since.value)
      visit(entry.key, {{header.stamp}, authors_[header.author], header.content_hash});
    offset += entry.size;
  }
}

Stamp Tombstones::period_of(Stamp stamp) {
  return {stamp.value >> kPeriodBits << kPeriodBits};
}

uint64_t Tombstones::digest_before(Stamp period) const {
  uint64_t digest = sum_;
  for (auto at = periods_.lower_bound(period); at != periods_.end(); ++at) digest -= at->second;
  return digest;
}

}  // namespace kith
