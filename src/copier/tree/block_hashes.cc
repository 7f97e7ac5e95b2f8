#include "copier/tree/block_hashes.h"

#include <algorithm>

namespace kith::copier {

size_t chunk_length(uint64_t size, uint64_t chunk) {
  return static_cast<size_t>(std::min<uint64_t>(kChunk, size - std::min(size, chunk * kChunk)));
}

BlockHashes::BlockHashes(Manifest& manifest, std::string path, const Entry* before, uint64_t size)
    : manifest_(manifest),
      path_(std::move(path)),
      old_size_(before != nullptr ? before->size : 0),
      old_content_(before != nullptr ? before->content : Hash128{}),
      size_(size) {}

Hashes BlockHashes::zeros(size_t length) {
  static const Bytes kZeros(kBlock);
  if (!zero_block_ && length >= kBlock) zero_block_ = hash_of(kZeros, manifest_.seed());
  Hashes out(length / kBlock, zero_block_.value_or(Hash128{}));
  if (length % kBlock != 0)
    out.push_back(hash_of(ByteView(kZeros).first(length % kBlock), manifest_.seed()));
  return out;
}

Hashes BlockHashes::old(uint64_t chunk) {
  const size_t length = chunk_length(old_size_, chunk);
  if (length == 0) return {};
  if (old_size_ <= kBlock) return {old_content_};
  if (chunk >= zeros_until_) {
    if (Hashes stored = manifest_.hashes(path_, chunk); !stored.empty()) return stored;
    zeros_until_ = manifest_.next_chunk(path_, chunk);
  }
  return zeros(length);
}

uint64_t BlockHashes::skip_unchanged() {
  if (std::min(size_, old_size_) <= kChunk) return 0;
  skips_ = true;
  content_ = old_content_;
  return size_ == old_size_ ? chunks_in(size_) : std::min(size_, old_size_) / kChunk;
}

Hash128 BlockHashes::summand(uint64_t chunk, const Hashes& hashes) const {
  return hash_of(packed(hashes), manifest_.seed() + chunk);
}

void BlockHashes::store(uint64_t chunk, const Hashes& hashes, const Hashes& was) {
  content_ += size_ <= kBlock ? hashes.front() : summand(chunk, hashes);
  if (skips_ && !was.empty()) content_ -= summand(chunk, was);
  if (size_ <= kBlock || (hashes == was && old_size_ > kBlock)) return;
  if (hashes.size() < kBlocksPerChunk || hashes != zeros(kChunk))
    manifest_.put_hashes(path_, chunk, hashes);
  else if (!was.empty())
    manifest_.put_hashes(path_, chunk, {});
}

Hash128 BlockHashes::finish() {
  for (uint64_t chunk = chunks_in(size_); skips_ && chunk < chunks_in(old_size_); ++chunk)
    content_ -= summand(chunk, old(chunk));
  if (old_size_ > std::max<uint64_t>(size_, kBlock))
    manifest_.erase_hashes(path_, size_ > kBlock ? chunks_in(size_) : 0);
  return content_;
}

}  // namespace kith::copier
