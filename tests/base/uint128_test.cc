#include "base/uint128.h"

#include <doctest/doctest.h>

#include <vector>

#include "base/rng.h"

#ifdef __SIZEOF_INT128__

namespace kith {
namespace {

__extension__ using BuiltIn = unsigned __int128;
__extension__ using SignedBuiltIn = __int128;

Uint128 own(BuiltIn value) {
  return {static_cast<uint64_t>(value >> 64), static_cast<uint64_t>(value)};
}

std::vector<uint64_t> halves() {
  std::vector<uint64_t> all = {
      0, 1, 10, UINT32_MAX, uint64_t{1} << 32, INT64_MAX, uint64_t{1} << 63, UINT64_MAX};
  Rng rng(128);
  for (int i = 0; i < 4; ++i) all.push_back(rng.below(UINT64_MAX));
  return all;
}

}  // namespace

TEST_CASE("uint128: every operation gives what the compiler's own type gives") {
  std::vector<BuiltIn> values;
  for (const uint64_t high : halves())
    for (const uint64_t low : halves()) values.push_back(BuiltIn{high} << 64 | low);
  for (const BuiltIn a : values)
    for (const BuiltIn b : values) {
      REQUIRE(own(a) + own(b) == own(a + b));
      REQUIRE(own(a) - own(b) == own(a - b));
      REQUIRE(own(a) * own(b) == own(a * b));
      REQUIRE((own(a) < own(b)) == (a < b));
      if (b != 0) REQUIRE(own(a) / own(b) == own(a / b));
    }
}

TEST_CASE("int128: products of either sign compare as the compiler's own type does") {
  for (const uint64_t a : halves())
    for (const uint64_t b : halves())
      for (const uint64_t c : halves()) {
        const auto x = static_cast<int64_t>(a);
        const auto y = static_cast<int64_t>(b);
        const SignedBuiltIn left = SignedBuiltIn{x} * y - 1;
        const SignedBuiltIn right = SignedBuiltIn{c} * -3 + x;
        REQUIRE((Int128(x) * y - 1 < Int128(c) * -3 + x) == (left < right));
        REQUIRE((Int128(x) * y - 1 == Int128(c) * -3 + x) == (left == right));
      }
}

}  // namespace kith

#endif
