#pragma once

#include <algorithm>
#include <cstdint>

#include "base/uint128.h"

namespace kith {

#ifdef __SIZEOF_INT128__
__extension__ using Wide = unsigned __int128;
__extension__ using SignedWide = __int128;
#else
using Wide = Uint128;
using SignedWide = Int128;
#endif

/// Copies of one service that every node gets if they spread evenly; what is left over goes beyond.
[[nodiscard]] inline uint64_t spread_bound(uint64_t replicas, uint64_t eligible) {
  return eligible == 0 ? 0 : std::max<uint64_t>(1, replicas / eligible);
}

/// Consistent hashing with bounded loads (Mirrokni, Thorup, Zadimoghaddam 2018): a node takes a
/// slot if it then has at most level / 10 x its weighted share of all slots. A level that leaves no
/// room rises. It begins where rebalancing ends: else what was just placed would be moved again.
struct LoadBound {
  static constexpr uint64_t kLevel = 10;  ///< tenths: the share itself

  uint64_t slots = 0;   ///< of all services
  uint64_t weight = 0;  ///< of all nodes that take slots

  [[nodiscard]] uint64_t at(uint64_t node_weight, uint64_t level = kLevel) const {
    if (weight == 0) return 0;
    return static_cast<uint64_t>(Wide{level} * slots * node_weight / (Wide{10} * weight));
  }
  /// The least level at which a node that has `load` slots may take one more.
  [[nodiscard]] uint64_t level_for(uint64_t node_weight, uint64_t load) const {
    if (slots == 0 || node_weight == 0) return kLevel;
    const Wide share = Wide{slots} * node_weight;
    const Wide level = (Wide{10} * weight * (load + 1) + share - 1) / share;
    return std::max(static_cast<uint64_t>(std::min(level, Wide{UINT32_MAX})), kLevel);
  }
};

}  // namespace kith
