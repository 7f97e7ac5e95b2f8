#include "node/copies/attendance.h"

#include <algorithm>
#include <utility>

namespace kith {

void Attendance::update(std::span<const NodeView> nodes, Instant now) {
  // A host that reaches another has a link, whatever its interfaces say.
  const bool alone = std::ranges::count_if(nodes, is_reachable) <= 1;
  const bool was_unplugged = std::exchange(unplugged_, (no_carrier_ || isolated_) && alone);
  const Quorum quorum = quorum_of(nodes);
  if (std::exchange(quorum_, quorum) < quorum || was_unplugged) rejoined_at_ = now;
  attended_at_ = std::min(attended_at_, now);
  away_ = now - attended_at_;
  if (!unplugged_) attended_at_ = now;
}

}  // namespace kith
