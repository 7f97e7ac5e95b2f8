#include "copier/tree/pass_plan.h"

#include <utility>

namespace kith::copier {

PassPlan::Pause PassPlan::after(const Look& look) {
  constexpr int kFirstFreeze = 2;  // a first pass reads what has piled up, and a second confirms it
  constexpr int kPatientPasses = 4;
  constexpr int kMostBursts = 3;
  const int64_t before = std::exchange(left_, look.bytes);
  if (++passes_ == 0) return Pause::kNone;
  const bool much = look.bytes > look.in_short_pause;
  const bool stalled = much && look.bytes > before / 4 * 3;
  const bool needs_long = look.bytes > look.in_usual_pause;
  if (holding_ == 0 && much && look.sink_is_slow && passes_ >= kFirstFreeze &&
      (stalled || passes_ >= kPatientPasses)) {
    holding_ = kPatientPasses;
    burst_ends_ = passes_ + kFirstFreeze;
    return Pause::kNone;
  }
  if (holding_ > 0 && --holding_ > 0 && much && !stalled) return Pause::kNone;
  // Such as a large new file, which need not be read during a freeze.
  if (needs_long && look.bytes / 2 > before && bursts_++ < kMostBursts)
    burst_ends_ = passes_ + kFirstFreeze;
  if (passes_ < kFirstFreeze || (much && passes_ < burst_ends_)) return Pause::kNone;
  if (passes_ < kPatientPasses && !stalled) return Pause::kShort;
  return look.overdue || (stalled && needs_long) ? Pause::kLongest : Pause::kUsual;
}

}  // namespace kith::copier
