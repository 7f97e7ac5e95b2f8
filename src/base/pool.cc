#include "base/pool.h"

namespace kith {

std::shared_ptr<const void>& Pool::place_of(uint64_t key) {
  constexpr size_t kSpare = 16'384;  // that nobody holds, and somebody may ask for again
  if (values_.size() >= sweep_at_) {
    std::erase_if(values_, [](const auto& item) { return item.second.use_count() <= 1; });
    sweep_at_ = 2 * values_.size() + kSpare;
  }
  return values_[key];
}

}  // namespace kith
