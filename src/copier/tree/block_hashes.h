#pragma once

#include "copier/tree/manifest.h"

namespace kith::copier {

[[nodiscard]] constexpr uint64_t chunks_in(uint64_t size) {
  return (size + kChunk - 1) / kChunk;
}
/// Of the chunk, in a file of that size.
[[nodiscard]] size_t chunk_length(uint64_t size, uint64_t chunk);

/// Rewrites the hashes of one file in a manifest. Chunks go in rising order.
class BlockHashes {
 public:
  /// `before`: null for a new file.
  BlockHashes(Manifest& manifest, std::string path, const Entry* before, uint64_t size);

  /// Of so many zero bytes, at most one chunk.
  [[nodiscard]] Hashes zeros(size_t length);
  /// Empty beyond the old end.
  [[nodiscard]] Hashes old(uint64_t chunk);
  /// From now on the chunks before the one that it gives need no `store` unless they change.
  uint64_t skip_unchanged();
  /// Call it for every chunk. `was`: what `old` gave.
  void store(uint64_t chunk, const Hashes& hashes, const Hashes& was);
  /// Gives Entry::content.
  [[nodiscard]] Hash128 finish();

 private:
  [[nodiscard]] Hash128 summand(uint64_t chunk, const Hashes& hashes) const;

  Manifest& manifest_;
  std::string path_;
  uint64_t old_size_;
  Hash128 old_content_;
  uint64_t size_;
  Hash128 content_;
  bool skips_ = false;
  std::optional<Hash128> zero_block_;
  uint64_t zeros_until_ = 0;  ///< the old chunks before this one need no query
};

}  // namespace kith::copier
