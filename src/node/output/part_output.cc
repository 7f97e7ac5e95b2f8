#include "node/output/part_output.h"

#include <algorithm>
#include <cassert>
#include <utility>

#include "base/defects.h"

namespace kith {
namespace {

/// Without a slow round. The pause after a fallback begins with this too, and doubles.
constexpr Duration kCalmRounds = std::chrono::seconds(10);
/// Without waiting replies, rounds yield to other work, so theirs may well be faster.
constexpr Duration kLongestWaitForCalm = std::chrono::seconds(30);
constexpr Duration kLongestOutputPause = std::chrono::minutes(5);
constexpr Duration kFallbackForgotten = std::chrono::hours(1);
/// Containers tend to start and stop together.
constexpr Duration kContainersSettle = std::chrono::milliseconds(300);
constexpr Duration kRefusalStands = std::chrono::minutes(1);
constexpr Duration kWaitWindow = std::chrono::minutes(2);

/// The other causes are a choice, or a limit of the hosts that doctor names.
bool should_be_synchronous(AsyncCause cause) {
  using enum AsyncCause;
  return cause == kStarting || cause == kNoCurrentCopy || cause == kSlowRounds;
}

}  // namespace

void PartOutput::show(AsyncCause cause, std::string detail, Now now) {
  const bool flips = (cause == AsyncCause::kNone) != (status_.cause == AsyncCause::kNone);
  if (flips || status_.since == WallTime{}) status_.since = now.wall;
  const bool on_probation = cause == AsyncCause::kNone && now.mono < steady_at_;
  if (!should_be_synchronous(cause) && !on_probation)
    status_.lacking_since = {};
  else if (status_.lacking_since == WallTime{} && !on_probation)
    status_.lacking_since = now.wall;
  status_.cause = cause;
  status_.detail = std::move(detail);
}

void PartOutput::follow(const Wish& wish, uint64_t id, Now now) {
  next_try_ = kNever;
  if (wish.obstacle != AsyncCause::kNone) deferred_since_ = kNever;
  if (wish.obstacle != AsyncCause::kNone) return withdraw(wish.obstacle, wish.detail, now);
  if (has_order() && wish.terms != terms_) withdraw(AsyncCause::kStarting, {}, now);
  if (phase_ == Phase::kSynchronous) {
    status_.passed_over = wish.passed_over;
    if (now.mono < steady_at_) next_try_ = steady_at_;
    show(AsyncCause::kNone, {}, now);
  }
  if (has_order()) return;
  // These stand until an order is in force, so that each try does not change what users see.
  const bool stands =
      status_.cause == AsyncCause::kSlowRounds || status_.cause == AsyncCause::kUnsupported;
  deferred_since_ = std::min(deferred_since_, std::max(now.mono, not_before_));
  const Instant calm_at =
      std::min(wish.slow_at + kCalmRounds, deferred_since_ + kLongestWaitForCalm);
  if (!stands) show(now.mono < calm_at ? AsyncCause::kSlowRounds : AsyncCause::kStarting, {}, now);
  if (const Instant at = std::max(not_before_, calm_at); now.mono < at) {
    next_try_ = at;
    return;
  }
  phase_ = Phase::kOrdered;
  terms_ = wish.terms;
  status_.passed_over = wish.passed_over;
  id_ = id;
  deferred_since_ = kNever;
  reported_wait_ = {};
}

void PartOutput::handle(const OutputEvent& event, Now now) {
  assert(event.order == id_);
  if (phase_ != Phase::kOrdered && phase_ != Phase::kSynchronous) return;
  switch (event.kind) {
    case OutputEvent::Kind::kInForce:
      phase_ = Phase::kSynchronous;
      steady_at_ = std::max(steady_at_, now.mono + std::exchange(probation_, {}));
      return show(AsyncCause::kNone, {}, now);
    case OutputEvent::Kind::kLate:
      pause_ = now.mono >= fell_at_ + kFallbackForgotten
                   ? kCalmRounds
                   : std::min(2 * pause_, kLongestOutputPause);
      fell_at_ = now.mono;
      probation_ = pause_;
      not_before_ = now.mono + pause_;
      ++status_.fallbacks;
      return withdraw(AsyncCause::kSlowRounds, {}, now);
    case OutputEvent::Kind::kOutdated:
      not_before_ = now.mono + kContainersSettle;
      return withdraw(AsyncCause::kStarting, {}, now);
    case OutputEvent::Kind::kRefused:
      not_before_ = now.mono + kRefusalStands;
      return withdraw(AsyncCause::kUnsupported, event.obstacle, now);
  }
}

void PartOutput::withdraw(AsyncCause cause, std::string detail, Now now) {
  show(cause, std::move(detail), now);
  if (phase_ == Phase::kWithdrawing) return;
  const bool announced =
      phase_ == Phase::kSynchronous && terms_.lease && !defective(Defect::kRepliesGoUnannounced);
  phase_ = Phase::kWithdrawing;
  if (!announced) withdrawn();
}

void PartOutput::withdrawn() {
  assert(phase_ == Phase::kWithdrawing);
  phase_ = Phase::kAsynchronous;
  status_.passed_over.clear();  // from now on, any standby may be ahead
}

void PartOutput::note_waits(Duration waited, Instant now) {
  waited_ += waited - std::exchange(reported_wait_, waited);
  window_ = std::min(window_, now);
  if (now < window_ + kWaitWindow) return;
  status_.mostly_waits = 2 * std::exchange(waited_, {}) > now - std::exchange(window_, now);
}

}  // namespace kith
