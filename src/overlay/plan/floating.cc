#include "overlay/plan/floating.h"

#include <algorithm>
#include <tuple>

#include "base/hash.h"

namespace kith {

const LanAddress* link_for(std::span<const LanAddress> addresses, Ipv4 floating) {
  const auto at = std::ranges::find_if(addresses, [&](const LanAddress& own) {
    return !own.mac.none() && own.address != floating && own.subnet().contains(floating);
  });
  return at == addresses.end() ? nullptr : &*at;
}

const FloatingCandidate* best_holder(std::span<const FloatingCandidate> candidates, Ipv4 floating) {
  const auto best = std::ranges::max_element(candidates, {}, [&](const FloatingCandidate& one) {
    return std::tuple(one.serves, !one.draining, one.term, one.ready,
                      hash_combine(one.node.short_id(), floating.value));
  });
  return best == candidates.end() ? nullptr : &*best;
}

}  // namespace kith
