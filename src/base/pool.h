#pragma once

#include <cstdint>
#include <memory>
#include <typeinfo>
#include <unordered_map>

#include "base/hash.h"

namespace kith {

/// Values that never change, made and kept once for all the nodes of a simulated world. It trusts
/// a digest of 64 bits to name a value: an agent, which hears from real peers, has none.
class Pool {
 public:
  /// The T of this digest; what `make` gives, null too, if it is not here.
  template <class T, class Make>
  [[nodiscard]] std::shared_ptr<const T> get(uint64_t digest, const Make& make) {
    static const uint64_t type = stable_hash(typeid(T).name());
    std::shared_ptr<const void>& kept = place_of(digest + type);
    if (!kept) kept = make();
    return std::static_pointer_cast<const T>(kept);
  }

 private:
  std::shared_ptr<const void>& place_of(uint64_t key);

  std::unordered_map<uint64_t, std::shared_ptr<const void>> values_;
  size_t sweep_at_ = 0;
};

/// `value`, or its equal in `pool`, which may be null.
template <class T>
[[nodiscard]] std::shared_ptr<const T> share(Pool* pool, uint64_t digest, T value) {
  const auto make = [&] { return std::make_shared<const T>(std::move(value)); };
  return pool == nullptr ? make() : pool->get<T>(digest, make);
}

/// What `decode` makes of `bytes`, once for all who share `pool`; null if it refuses them.
template <class Decode, class Input>
[[nodiscard]] auto decoded(Pool* pool, Decode decode, const Input& bytes) {
  using T = typename decltype(decode(bytes))::value_type;
  const auto make = [&] {
    auto value = decode(bytes);
    return value ? std::make_shared<const T>(std::move(*value)) : nullptr;
  };
  return pool == nullptr ? make() : pool->get<T>(stable_hash(bytes), make);
}

}  // namespace kith
