#include "overlay/plan/floating_claim.h"

#include <algorithm>
#include <array>

namespace kith {

FloatingClaim::FloatingClaim(const FloatingWish& wish, bool held, Instant now)
    : wish_(wish), held_(held), due_(now) {}

void FloatingClaim::wish(const FloatingWish& wish, Instant now) {
  if (held_ && wish.round != wish_.round) begin_announcing(now);
  if (!held_ && !wish.from.none()) due_ = now;
  wish_ = wish;
  if (wish_.round == 0) announce_at_ = kNever;
}

void FloatingClaim::begin_announcing(Instant now) {
  announce_at_ = now;
  announced_ = 0;
}

void FloatingClaim::heard(Mac from, bool member, Instant now) {
  if (held_ && member) {  // a successor: the records say next who stays
    if (announce_at_ != kNever) announce_at_ = now + kAnnounceEvery;
    return;
  }
  other_ = from;
  unanswered_ = 0;
  stranger_heard_ = member ? kNever : now;
  if (!held_) due_ = now + (member ? kProbeEvery : kProbeStrangerEvery);
}

void FloatingClaim::probe(Instant now, std::vector<Step>& steps) {
  const bool unknown = wish_.first && other_.none();
  if (wish_.from.none() && unanswered_ < (unknown ? kFirstProbing / kProbeEvery : kProbes)) {
    ++unanswered_;
    due_ = now + (stranger_heard_ == kNever ? kProbeEvery : kProbeStrangerEvery);
    steps.push_back(Step::kProbe);
    return;
  }
  if (!wish_.from.none()) steps.push_back(Step::kForwardToOldHolder);
  held_ = true;
  other_ = {};
  stranger_heard_ = kNever;
  begin_announcing(now);
}

std::vector<FloatingClaim::Step> FloatingClaim::advance(Instant now) {
  using std::chrono::milliseconds;
  constexpr std::array<Duration, 5> kPauses = {milliseconds(50), milliseconds(150),
                                               milliseconds(800), milliseconds(1000),
                                               milliseconds(3000)};
  std::vector<Step> steps;
  // After a stall the address has expired, and another host may have it.
  if (held_ && now >= due_ + kLifetime - kRenew) {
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
    announce_at_ = now + (announced_ < kPauses.size() ? kPauses[announced_++] : kAnnounceEvery);
    steps.push_back(Step::kAnnounce);
    if (announced_ == kPauses.size()) steps.push_back(Step::kProbe);  // has a device taken it too?
  }
  return steps;
}

Instant FloatingClaim::next_deadline() const {
  return held_ ? std::min(due_, announce_at_) : due_;
}

}  // namespace kith
