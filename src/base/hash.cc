#include "base/hash.h"

#include <array>
#include <bit>

#define XXH_INLINE_ALL
#include <xxhash.h>

namespace kith {

uint64_t stable_hash(ByteView bytes, uint64_t seed) {
  return XXH64(bytes.data(), bytes.size(), seed);
}

uint64_t stable_hash(std::string_view text, uint64_t seed) {
  return XXH64(text.data(), text.size(), seed);
}

// Flattened, XXH64 knows the length and is a dozen multiplications.
[[gnu::flatten]] uint64_t hash_combine(uint64_t a, uint64_t b) {
  std::array<uint64_t, 2> words{a, b};
  if constexpr (std::endian::native == std::endian::big)
    words = {__builtin_bswap64(a), __builtin_bswap64(b)};
  return XXH64(words.data(), sizeof words, 0);
}

}  // namespace kith
