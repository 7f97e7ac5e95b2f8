#pragma once

// The label io.kith.priority: who runs when a host lacks room. docs/design/placement.md.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "placement/assign.h"
#include "placement/eligibility.h"
#include "placement/view.h"

namespace kith {

/// Each service's priority: that of its label, or the highest of the services that depend on it.
class Priorities {
 public:
  /// `services` outlive this.
  explicit Priorities(const std::vector<ServiceDoc>& services);

  [[nodiscard]] bool in_use() const { return !by_name_.empty(); }
  [[nodiscard]] int32_t of(std::string_view service) const;

 private:
  std::map<std::string_view, int32_t> by_name_;  ///< empty if no service has a priority
};

/// Its running tasks stop for more important ones. A job's do not, since they end by themselves.
[[nodiscard]] bool is_displaceable(const ServiceSpec& spec);

/// A slot with a task on some host.
struct Occupant {
  /// A task that an update has yet to replace reserves what its own generation does.
  Occupant(SlotKey its_slot, const ServiceDoc& doc, Generation generation, WallTime created);

  SlotKey slot;
  const ServiceDoc* service;
  Demand demand;
  WallTime since;
};

/// The occupants that have to stop because the node lacks room, each with a more important service
/// that needs it. The least important go first, and among equals the latest to arrive. One that
/// would not fit beside its equals either stays. A slot that is listed twice counts once.
[[nodiscard]] std::map<SlotKey, std::string> displaced_on(const NodeView& node,
                                                          std::vector<Occupant> occupants,
                                                          const Priorities& priorities);

/// The more important services without which a task of `doc` would fit on the node, by name. Empty
/// if it fits anyway, or would not fit without them either.
[[nodiscard]] std::vector<std::string> outranked_on(uint32_t node, const ServiceDoc& doc,
                                                    const SlotKey& slot, const PlacementView& view,
                                                    const Assignment& assignment);

}  // namespace kith
