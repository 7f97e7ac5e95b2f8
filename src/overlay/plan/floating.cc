#include "overlay/plan/floating.h"

#include <algorithm>
#include <tuple>

#include "base/hash.h"

namespace kith {

const FloatingCandidate* best_holder(std::span<const FloatingCandidate> candidates, Ipv4 floating) {
  const auto best = std::ranges::max_element(candidates, {}, [&](const FloatingCandidate& one) {
    return std::tuple(one.serves, !one.draining, one.term, one.ready,
                      hash_combine(one.node.short_id(), floating.value));
  });
  return best == candidates.end() ? nullptr : &*best;
}

FloatingStance stance_of(FloatingSide side) {
  using enum FloatingStance;
  using SideBackend = FloatingSide::Backend;
  if (!side.serves) return kYield;
  std::vector<SideBackend>& backends = side.backends;
  if (backends.empty()) return side.majority ? kInsist : side.minority ? kYield : kNeutral;

  const bool fails_over = std::ranges::any_of(backends, &SideBackend::fails_over);
  std::erase_if(backends, [&](const SideBackend& one) {
    return one.fails_over != fails_over || (!one.here && !one.there);
  });
  if (std::ranges::none_of(backends, &SideBackend::here)) return kYield;
  if (side.majority) return kInsist;
  if (side.minority)
    return fails_over || std::ranges::any_of(backends, &SideBackend::there) ? kYield : kInsist;
  // A standby that one half has promoted loses to a primary that still serves on the other.
  return backends.front().there ? kYield : kInsist;
}

}  // namespace kith
