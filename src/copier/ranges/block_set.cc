#include "copier/ranges/block_set.h"

#include <algorithm>
#include <bit>

namespace kith::copier {

static_assert(kBlocksPerChunk == 64);

void BlockSet::add(uint64_t offset, uint64_t length) {
  if (length == 0 || offset >= kMaxFileSize) return;
  const uint64_t end = (offset + std::min(length, kMaxFileSize) - 1) / kBlock + 1;
  for (uint64_t block = offset / kBlock; block < end && !all;) {
    const uint64_t first = block % kBlocksPerChunk;
    const uint64_t count = std::min(end - block, kBlocksPerChunk - first);
    chunks[block / kBlocksPerChunk] |= UINT64_MAX >> (kBlocksPerChunk - count) << first;
    block += count;
    if (chunks.size() > kMaxChunks) *this = {true};
  }
}

void BlockSet::add(const BlockSet& other) {
  for (const auto& [chunk, bits] : other.chunks) chunks[chunk] |= bits;
  if (all || other.all || chunks.size() > kMaxChunks) *this = {true};
}

void BlockSet::remove(const BlockSet& other) {
  if (other.all) *this = {};
  for (auto& [chunk, bits] : chunks)
    if (other.chunks.contains(chunk)) bits &= ~other.chunks.at(chunk);
  std::erase_if(chunks, [](const auto& one) { return one.second == 0; });
}

bool BlockSet::has(uint64_t offset) const {
  const auto chunk = chunks.find(offset / kChunk);
  return all || (chunk != chunks.end() && (chunk->second >> (offset % kChunk / kBlock) & 1U) != 0);
}

int64_t BlockSet::bytes() const {
  int64_t blocks = 0;
  for (const auto& [chunk, bits] : chunks) blocks += std::popcount(bits);
  return blocks * int64_t{kBlock};
}

}  // namespace kith::copier
