#pragma once

#include <compare>
#include <concepts>
#include <cstdint>

namespace kith {

/// Unsigned arithmetic modulo 2^128, for 32-bit processors, whose compilers lack __int128.
class Uint128 {
 public:
  constexpr Uint128() = default;
  constexpr Uint128(uint64_t value) : low_(value) {}  // NOLINT: converts as a built-in integer does
  constexpr Uint128(uint64_t high, uint64_t low) : high_(high), low_(low) {}

  /// Keeps the low bits.
  template <std::integral Integer>
  constexpr explicit operator Integer() const {
    return static_cast<Integer>(low_);
  }
  constexpr auto operator<=>(const Uint128&) const = default;

  friend constexpr Uint128 operator+(Uint128 a, Uint128 b) {
    const uint64_t low = a.low_ + b.low_;
    return {a.high_ + b.high_ + (low < a.low_ ? 1 : 0), low};
  }
  friend constexpr Uint128 operator-(Uint128 a, Uint128 b) {
    return {a.high_ - b.high_ - (a.low_ < b.low_ ? 1 : 0), a.low_ - b.low_};
  }
  friend constexpr Uint128 operator*(Uint128 a, Uint128 b) {
    const auto lower = [](uint64_t value) { return value & UINT32_MAX; };
    const auto shifted = [](uint64_t value) { return Uint128(value >> 32, value << 32); };
    const uint64_t high = a.high_ * b.low_ + a.low_ * b.high_ + (a.low_ >> 32) * (b.low_ >> 32);
    return Uint128(high, lower(a.low_) * lower(b.low_)) + shifted((a.low_ >> 32) * lower(b.low_)) +
           shifted(lower(a.low_) * (b.low_ >> 32));
  }
  /// `b` is not 0.
  friend constexpr Uint128 operator/(Uint128 a, Uint128 b) {
    if (a.high_ == 0 && b.high_ == 0) return a.low_ / b.low_;
    Uint128 quotient;
    Uint128 rest;
    for (int bit = 0; bit < 128; ++bit) {
      rest = rest + rest + (a.high_ >> 63);
      a = a + a;
      quotient = quotient + quotient;
      if (rest < b) continue;
      rest = rest - b;
      quotient = quotient + 1;
    }
    return quotient;
  }

 private:
  uint64_t high_ = 0;  ///< first, for the comparisons
  uint64_t low_ = 0;
};

/// The same in two's complement, without division.
class Int128 {
 public:
  constexpr Int128() = default;
  template <std::integral Integer>
  constexpr Int128(Integer value)  // NOLINT: converts as a built-in integer does
      : bits_(std::signed_integral<Integer> && static_cast<int64_t>(value) < 0 ? UINT64_MAX : 0,
              static_cast<uint64_t>(value)) {}

  constexpr bool operator==(const Int128&) const = default;
  friend constexpr std::strong_ordering operator<=>(Int128 a, Int128 b) {
    constexpr Uint128 kSign(uint64_t{1} << 63, 0);
    return a.bits_ + kSign <=> b.bits_ + kSign;
  }
  friend constexpr Int128 operator+(Int128 a, Int128 b) { return Int128(a.bits_ + b.bits_); }
  friend constexpr Int128 operator-(Int128 a, Int128 b) { return Int128(a.bits_ - b.bits_); }
  friend constexpr Int128 operator*(Int128 a, Int128 b) { return Int128(a.bits_ * b.bits_); }

 private:
  constexpr explicit Int128(Uint128 bits) : bits_(bits) {}
  Uint128 bits_;
};

}  // namespace kith
