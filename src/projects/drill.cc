#include "projects/drill.h"

#include <algorithm>
#include <cassert>
#include <utility>

#include "base/size_text.h"

namespace kith {
namespace {

bool serves_on(const CopySet& set, const NodeId& node) {
  return set.phase == CopySet::Phase::kServing && set.primary == node;
}

/// Otherwise a move would promote a standby, which lacks the last writes.
bool can_hand_over(const CopySet& set) {
  return set.phase == CopySet::Phase::kServing && !set.unfit.contains(set.primary);
}

std::string overdue_switch(const std::string& host, const DrillFacts& facts) {
  const std::string why = facts.set->waits ? "it " + facts.set->waits.text() : facts.refused;
  return "it did not switch to " + host + " within " + span_text(DrillRun::kSwitchLimit) +
         (why.empty() ? "" : ": " + why);
}

}  // namespace

DrillRun::DrillRun(Drill drill, bool resumed, Now now)
    : drill_(std::move(drill)), resumed_(resumed), entered_(now.mono) {
  assert(drill_.step != Drill::Step::kDone);
  if (!resumed) return;
  const bool known = std::exchange(drill_.interrupted, true);
  enter(Drill::Step::kReturning, now,
        known ? "" : drill_.home_name + " restarted during the drill");
}

DrillRun::Action DrillRun::advance(const DrillFacts& facts, Now now) {
  using enum Drill::Step;
  if (drill_.step == kDone) return Action::kWait;
  if (facts.set == nullptr)
    return enter(kDone, now, "the project was stopped or removed, or lost its protection");
  if (resumed_ && now.wall.ms - drill_.started.ms > kResumeLimit / std::chrono::milliseconds(1))
    return enter(kDone, now, "the project stays where it is");
  if (!facts.standby_up && drill_.step <= kReturning && !std::exchange(drill_.interrupted, true))
    return enter(kReturning, now, drill_.standby_name + " went down during the drill");
  if (drill_.checks()) return check(facts, now);
  const CopySet& set = *facts.set;
  if (set.primary != drill_.target() &&
      (set.phase == CopySet::Phase::kServing || set.phase == CopySet::Phase::kCopying))
    last_served_ = now.mono;
  return drill_.step == kLeaving ? leave(facts, now) : go_home(facts, now);
}

DrillRun::Action DrillRun::leave(const DrillFacts& facts, Now now) {
  using enum Drill::Step;
  const CopySet& set = *facts.set;
  if (serves_on(set, drill_.standby)) return enter(kCheckingStandby, now);
  if (!facts.refused.empty()) return enter(kReturning, now, facts.refused);
  if (now.mono - entered_ >= kSwitchLimit)
    return enter(kReturning, now, overdue_switch(drill_.standby_name, facts));
  if (!can_hand_over(set)) return Action::kWait;
  if (set.primary != drill_.home) return enter(kDone, now, "it was moved to another host");
  if (asked_) return Action::kWait;
  asked_ = now.mono;
  return Action::kMove;
}

DrillRun::Action DrillRun::go_home(const DrillFacts& facts, Now now) {
  using enum Drill::Step;
  const CopySet& set = *facts.set;
  if (serves_on(set, drill_.home)) return enter(kCheckingHome, now);
  if (now.mono - entered_ >= kSwitchLimit)
    return enter(kDone, now, overdue_switch(drill_.home_name, facts));
  if (!facts.refused.empty() && !drill_.interrupted) {
    refused_since_ = std::min(refused_since_, now.mono);
    if (now.mono - refused_since_ >= kRefusalLimit)
      return enter(kDone, now, "it cannot return to " + drill_.home_name + ": " + facts.refused);
  }
  // A move to the primary cancels the one to the standby.
  const bool still_leaves = set.phase == CopySet::Phase::kCopying && set.primary == drill_.home;
  if ((!can_hand_over(set) && !still_leaves) || (asked_ && now.mono - *asked_ < kAskAgain))
    return Action::kWait;
  asked_ = now.mono;
  return Action::kMove;
}

DrillRun::Action DrillRun::check(const DrillFacts& facts, Now now) {
  using enum Drill::Step;
  const bool there = drill_.step == kCheckingStandby;
  const Drill::Step next = there ? kReturning : kDone;
  const std::string& host = there ? drill_.standby_name : drill_.home_name;
  // A host that has just booted may learn only now that a standby has taken over.
  if (facts.set->primary != drill_.target())
    return resumed_ ? enter(kReturning, now) : enter(kDone, now, "it was moved away from " + host);
  if (!facts.unhealthy.empty()) {
    healthy_since_ = answers_since_ = kNever;
    // At home it may still count as the crash loop that it was on the standby.
    const bool hopeless = (there && facts.crash_loop) || now.mono - entered_ >= kHealthLimit;
    return hopeless ? enter(next, now, "on " + host + ", " + facts.unhealthy) : Action::kWait;
  }
  healthy_since_ = std::min(healthy_since_, now.mono);
  if (!facts.silent_port.empty())
    return now.mono - healthy_since_ < kAnswerLimit
               ? Action::kProbe
               : enter(next, now,
                       "on " + host + ", " + facts.silent_port + " does not answer as before");
  answers_since_ = std::min(answers_since_, now.mono);
  if (now.mono - answers_since_ < kSteady) return Action::kWait;
  // After a failure the project may have been down for longer than this switch took.
  if (last_served_ && drill_.error.empty())
    (there ? drill_.outage_there : drill_.outage_back) =
        std::chrono::ceil<std::chrono::milliseconds>(answers_since_ - *last_served_);
  last_served_.reset();
  return enter(next, now);
}

DrillRun::Action DrillRun::enter(Drill::Step step, Now now, const std::string& error) {
  assert(step > drill_.step || (drill_.interrupted && step == Drill::Step::kReturning));
  drill_.step = step;
  if (step == Drill::Step::kDone) drill_.ended = now.wall;
  if (!error.empty())
    drill_.error += (drill_.error.empty() ? "" : "; ") + error.substr(0, kMaxDrillError);
  entered_ = now.mono;
  asked_.reset();
  healthy_since_ = answers_since_ = kNever;
  return Action::kWait;
}

}  // namespace kith
