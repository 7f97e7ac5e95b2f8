#pragma once

// Hashes plain data field by field. A field that is added to a struct is covered without a change
// here; a type that cannot be taken apart does not compile.

#include <ranges>
#include <tuple>
#include <type_traits>
#include <variant>

#include "base/hash.h"

namespace kith::sim {

template <class T>
uint64_t hash_of(const T& value);

template <class... Fields>
uint64_t hash_all(const Fields&... fields) {
  uint64_t hash = sizeof...(fields);
  ((hash = hash_combine(hash, hash_of(fields))), ...);
  return hash;
}

struct AnyField {
  template <class T>
  operator T() const {
    return {};
  }
};

/// The largest number of initialisers that the aggregate takes.
template <class T, class... Fields>
constexpr size_t field_count() {
  if constexpr (requires { T{Fields{}..., AnyField{}}; })
    return field_count<T, Fields..., AnyField>();
  else
    return sizeof...(Fields);
}

template <class T>
uint64_t hash_aggregate([[maybe_unused]] const T& value) {
  constexpr size_t kCount = field_count<T>();
  static_assert(kCount <= 24, "add a line below");
#define KITH_FIELDS(count, ...)        \
  if constexpr (kCount == (count)) {   \
    const auto& [__VA_ARGS__] = value; \
    return hash_all(__VA_ARGS__);      \
  }
  KITH_FIELDS(1, a)
  KITH_FIELDS(2, a, b)
  KITH_FIELDS(3, a, b, c)
  KITH_FIELDS(4, a, b, c, d)
  KITH_FIELDS(5, a, b, c, d, e)
  KITH_FIELDS(6, a, b, c, d, e, f)
  KITH_FIELDS(7, a, b, c, d, e, f, g)
  KITH_FIELDS(8, a, b, c, d, e, f, g, h)
  KITH_FIELDS(9, a, b, c, d, e, f, g, h, i)
  KITH_FIELDS(10, a, b, c, d, e, f, g, h, i, j)
  KITH_FIELDS(11, a, b, c, d, e, f, g, h, i, j, k)
  KITH_FIELDS(12, a, b, c, d, e, f, g, h, i, j, k, l)
  KITH_FIELDS(13, a, b, c, d, e, f, g, h, i, j, k, l, m)
  KITH_FIELDS(14, a, b, c, d, e, f, g, h, i, j, k, l, m, n)
  KITH_FIELDS(15, a, b, c, d, e, f, g, h, i, j, k, l, m, n, o)
  KITH_FIELDS(16, a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p)
  KITH_FIELDS(17, a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q)
  KITH_FIELDS(18, a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r)
  KITH_FIELDS(19, a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s)
  KITH_FIELDS(20, a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t)
  KITH_FIELDS(21, a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t, u)
  KITH_FIELDS(22, a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t, u, v)
  KITH_FIELDS(23, a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t, u, v, w)
  KITH_FIELDS(24, a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t, u, v, w, x)
#undef KITH_FIELDS
  return 0;
}

template <class T>
uint64_t hash_of(const T& value) {
  if constexpr (std::is_integral_v<T> || std::is_enum_v<T>) {
    return static_cast<uint64_t>(value);
  } else if constexpr (requires { stable_hash(value); }) {
    return stable_hash(value);
  } else if constexpr (std::ranges::range<T>) {
    uint64_t hash = 1;
    for (const auto& element : value) hash = hash_combine(hash, hash_of(element));
    return hash;
  } else if constexpr (requires { value.error(); }) {
    return value ? hash_all(true, *value) : hash_all(false, value.error());
  } else if constexpr (requires { value.has_value(); }) {
    return value ? hash_all(*value) : 0;
  } else if constexpr (requires { value.valueless_by_exception(); }) {
    return std::visit([&](const auto& held) { return hash_all(value.index(), held); }, value);
  } else if constexpr (requires { value.time_since_epoch(); }) {
    return hash_of(value.time_since_epoch());
  } else if constexpr (requires { typename T::period; }) {
    return hash_of(value.count());
  } else if constexpr (requires { typename T::first_type; }) {
    return hash_all(value.first, value.second);
  } else {
    static_assert(std::is_aggregate_v<T>);
    return hash_aggregate(value);
  }
}

}  // namespace kith::sim
