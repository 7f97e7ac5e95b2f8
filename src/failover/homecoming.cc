#include "failover/homecoming.h"

#include <algorithm>

#include "failover/terms.h"

namespace kith {

void Homecoming::update(const CopySet& set, const TransferDoc* last_move, const NodeId& home,
                        Instant now) {
  const bool on_purpose =
      last_move != nullptr && last_move->to == set.primary &&
      last_move->mode == TransferDoc::Mode::kCarry && last_move->refused.empty() &&
      commands_in(last_move->decisions) == commands_in(set.record.copy.rank.decisions);
  const auto standby = set.record.standbys.find(home);
  const bool fit =
      !on_purpose && set.phase == CopySet::Phase::kServing &&
      std::ranges::count(set.candidates, home) != 0 && !set.obstacles.contains(home) &&
      (standby == set.record.standbys.end() || standby->second == StandbyState::kCurrent);
  if (fit_since_ == kNever && last_return_ < now - kMemory) wait_ = kFirstWait;
  fit_since_ = fit ? std::min(fit_since_, now) : kNever;
}

void Homecoming::begun(Instant now) {
  fit_since_ = kNever;
  last_return_ = now;
  wait_ = std::min(2 * wait_, kMemory);
}

}  // namespace kith
