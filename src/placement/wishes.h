#pragma once

// The labels io.kith.prefer and io.kith.apart, as a term of the ranking of hosts.

#include <compare>
#include <cstdint>
#include <vector>

#include "base/result.h"
#include "placement/assign.h"
#include "placement/view.h"

namespace kith {

/// How far a host is from what a service wishes for. The lower one ranks first.
struct Unmet {
  int64_t prefer = 0;  ///< 1: it does not match io.kith.prefer
  int64_t apart = 0;   ///< its tasks of the services that are to be avoided
  auto operator<=>(const Unmet&) const = default;
  Unmet operator-(const Unmet& other) const { return {prefer - other.prefer, apart - other.apart}; }
};

/// kInvalid names the label and its value, and gives an example.
[[nodiscard]] Status check_wishes(const ServiceSpec& spec);

[[nodiscard]] inline bool has_wishes(const ServiceSpec& spec) {
  return !spec.prefer.empty() || !spec.apart.empty();
}

/// True of every node if the spec prefers none.
[[nodiscard]] bool is_preferred(const ServiceSpec& spec, const NodeView& node);

/// The services that `doc` names in io.kith.apart, and those that name it. No job is among them:
/// it would drive running tasks away.
[[nodiscard]] std::vector<const ServiceDoc*> avoided_by(const PlacementView& view,
                                                        const ServiceDoc& doc);

/// By node, counting the slots that have a target. Empty if no wish concerns the service.
[[nodiscard]] std::vector<Unmet> unmet_wishes(const PlacementView& view,
                                              const Assignment& assignment, const ServiceDoc& doc);

/// What keeps the rebalancer from moving a service's tasks for a wish.
enum class WishHold : uint8_t {
  kNone,
  kData,    ///< its data would stay behind
  kPolicy,  ///< its failover is pinned or manual, or it is global or a job
  kLabel,   ///< io.kith.rebalance=manual
};
/// Anonymous volumes show only in the seats, so the caller looks for those.
[[nodiscard]] WishHold wish_hold(const ServiceDoc& doc);

}  // namespace kith
