#include "overlay/plan/floating_claim.h"

#include <algorithm>
#include <array>

namespace kith {
namespace {

constexpr std::array<Duration, 5> kBurstPauses = {
    std::chrono::milliseconds(50), std::chrono::milliseconds(150), std::chrono::milliseconds(800),
    std::chrono::seconds(1), std::chrono::seconds(3)};

}  // namespace

FloatingClaim::FloatingClaim(const FloatingWish& wish, bool held, Instant now)
    : wish_(wish), held_(held), due_(now) {}

void FloatingClaim::wish(const FloatingWish& wish, Instant now) {
  const bool yields = wish.stance == FloatingStance::kYield;
  if (held_ && (wish.round != wish_.round || (wish.stance != wish_.stance && !yields)))
    begin_announcing(now);
  else if (yields && announced_ == kBurstPauses.size())
    announce_at_ = kNever;
  if (held_ && yielded_ && !yields) other_ = {};
  yielded_ = yielded_ && yields;
  if (!held_ && !wish.from.none()) due_ = now;
  wish_ = wish;
  if (wish_.round == 0) announce_at_ = kNever;
}

void FloatingClaim::begin_announcing(Instant now) {
  announce_at_ = now;
  announced_ = 0;
}

Instant FloatingClaim::next_reminder(Instant now) const {
  if (wish_.stance == FloatingStance::kYield) return kNever;
  return now + (wish_.stance == FloatingStance::kInsist ? kInsistEvery : kAnnounceEvery);
}

void FloatingClaim::heard(Mac from, bool member, Instant now) {
  const bool rival = std::ranges::count(wish_.rivals, from) != 0;
  if (rival && wish_.stance == FloatingStance::kInsist) return;
  if (held_ && rival && wish_.stance == FloatingStance::kYield) {
    yielded_ = true;
  } else if (held_ && member) {  // a successor: the records say next who stays
    if (announce_at_ != kNever) announce_at_ = next_reminder(now);
    return;
  }
  other_ = from;
  unanswered_ = 0;
  stranger_heard_ = member ? kNever : now;
  if (!held_) due_ = now + (member ? kProbeEvery : kProbeStrangerEvery);
}

void FloatingClaim::probe(Instant now, std::vector<Step>& steps) {
  const bool unknown = wish_.first && other_.none();
  const Duration silence = yielded_  ? kRivalSilent
                           : unknown ? kFirstProbing
                                     : kProbes * kProbeEvery;
  if (wish_.from.none() && unanswered_ < silence / kProbeEvery) {
    ++unanswered_;
    due_ = now + (stranger_heard_ == kNever ? kProbeEvery : kProbeStrangerEvery);
    steps.push_back(Step::kProbe);
    return;
  }
  if (!wish_.from.none()) steps.push_back(Step::kForwardToOldHolder);
  held_ = true;
  yielded_ = false;
  other_ = {};
  stranger_heard_ = kNever;
  begin_announcing(now);
}

std::vector<FloatingClaim::Step> FloatingClaim::advance(Instant now) {
  std::vector<Step> steps;
  // After a stall the address has expired, and another host may have it.
  if (held_ && (yielded_ || now >= due_ + kLifetime - kRenew)) {
    if (yielded_) steps.push_back(Step::kRemove);
    held_ = false;
    unanswered_ = 0;
    wish_.from = {};
  }
  if (!held_ && now >= due_) probe(now, steps);
  if (!held_) return steps;
  if (now >= due_) {
    due_ = now + kRenew;
    steps.push_back(Step::kAssign);
    if (stranger_heard_ != kNever && now - stranger_heard_ >= kStrangerForgotten) {
      other_ = {};
      stranger_heard_ = kNever;
    }
  }
  if (now >= announce_at_) {
    announce_at_ = next_reminder(now);
    if (announced_ < kBurstPauses.size())
      announce_at_ = std::min(announce_at_, now + kBurstPauses[announced_++]);
    steps.push_back(Step::kAnnounce);
    if (announced_ == kBurstPauses.size())
      steps.push_back(Step::kProbe);  // has a device taken it too?
  }
  return steps;
}

Instant FloatingClaim::next_deadline() const {
  return held_ ? std::min(due_, announce_at_) : due_;
}

}  // namespace kith
