#include "engine/sides.h"

#include <algorithm>
#include <utility>

namespace kith {

void Sides::observe(const NodeMap<Liveness>& roster, Instant now) {
  const auto unreachable = [](Liveness liveness) {
    return liveness == Liveness::kDead || liveness == Liveness::kLeft;
  };
  const Instant last = std::exchange(observed_, now);
  const uint32_t before = std::exchange(alive_, 0);
  for (const auto& [node, liveness] : roster) {
    if (liveness == Liveness::kAlive) ++alive_;
    if (!unreachable(liveness)) continue;
    if (const auto known = absences_.find(node);
        known == absences_.end() || known->second.ended != kNever)
      absences_[node] = {.separation = {.witnessed = last != kNever}, .began = now};
  }
  alive_ = std::max<uint32_t>(alive_, 1);
  std::erase_if(absences_, [&](const auto& item) {
    return !roster.contains(item.first) || item.second.ended < now - kMemory;
  });
  for (auto& [node, absence] : absences_) {
    if (absence.ended != kNever) continue;
    uint32_t& side = absence.separation.side;
    auto& time = absence.time_at_size;
    if (side == 0 || (alive_ < side && now < absence.began + kDetection)) {
      side = alive_;
      time.clear();
    } else {
      time[before] += now - last;
      if (time[before] >= time[side]) side = before;
    }
    time.try_emplace(alive_);
    if (!unreachable(roster.at(node))) absence.ended = now;
  }
}

Instant Sides::next_deadline() const {
  Instant next = kNever;
  for (const auto& [node, absence] : absences_) {
    const uint32_t side = absence.separation.side;
    const auto present = absence.time_at_size.find(alive_);
    if (absence.ended != kNever || side == alive_ || present == absence.time_at_size.end())
      continue;
    const Duration behind = absence.time_at_size.at(side) - present->second;
    next = std::min(next, observed_ + std::max<Duration>(behind, std::chrono::milliseconds(1)));
  }
  return next;
}

Separation Sides::from(const NodeId& peer) const {
  const auto at = absences_.find(peer);
  return at == absences_.end() ? Separation{} : at->second.separation;
}

}  // namespace kith
