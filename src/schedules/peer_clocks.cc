#include "schedules/peer_clocks.h"

#include <algorithm>
#include <vector>

namespace kith {

void PeerClocks::heard(const NodeId& peer, WallTime theirs, Instant now) {
  std::erase_if(readings_, [&](const Reading& one) { return one.peer == peer; });
  if (theirs.ms <= 0 || theirs.ms > INT64_MAX / 4) return;
  if (readings_.size() == kMaxPeers) readings_.pop_front();
  readings_.push_back({peer, theirs, now});
}

std::chrono::milliseconds PeerClocks::skew(Now now) const {
  using std::chrono::milliseconds;
  std::vector<milliseconds> leads = {milliseconds(0)};  // first, so that it wins a tie
  for (const Reading& one : readings_)
    if (const Duration age = now.mono - one.at; age <= kMemory)
      leads.push_back(milliseconds(now.wall.ms - one.wall.ms) -
                      std::chrono::duration_cast<milliseconds>(age));
  const auto agreeing = [&](milliseconds lead) {
    return std::ranges::count_if(
        leads, [&](milliseconds other) { return std::chrono::abs(other - lead) <= kTolerance; });
  };
  const milliseconds lead = *std::ranges::max_element(leads, {}, agreeing);
  return std::chrono::abs(lead) <= kTolerance ? milliseconds(0) : lead;
}

}  // namespace kith
