#include "projects/operations/runner.h"

#include <algorithm>
#include <cassert>
#include <utility>

#include "base/defects.h"
#include "snapshots/definitions.h"

namespace kith::op {
namespace {

/// A long step stores its record this often, so that its age tells for how long its owner was away.
constexpr int64_t kHeartbeatMs = int64_t{10} * 60'000;
constexpr int64_t kStaleMs = 4 * kHeartbeatMs;

const std::vector<PlannedStep>& course_of(const Plan& plan, const Operation& operation) {
  return operation.state == Operation::State::kUndoing ? plan.undo : plan.steps;
}

size_t position_in(const Plan& plan, const Operation& operation, const std::string& step) {
  const std::vector<PlannedStep>& course = course_of(plan, operation);
  return std::ranges::find(course, step, &PlannedStep::name) - course.begin();
}

}  // namespace

Runner::Runner(Operation stored, bool resumed, Instant now)
    : stored_(std::move(stored)),
      wanted_(stored_),
      resumed_(resumed),
      began_(now),
      due_(now),
      memory_{now} {
  assert(stored_.active());
  if (resumed && stored_.attached()) signal_ = OperationSignal::kGone;
}

Runner::Order Runner::advance(const ClusterView& view) {
  assert(!busy_);
  due_ = view.now.mono + kTick;
  if (wanted_ == stored_ && !action_ && wanted_.active()) {
    const Plan plan = plan_of(wanted_);
    const Project project = project_named(view, wanted_.project);
    const int64_t age_ms = view.now.wall.ms - stored_.written.ms;
    if (!stale_) stale_ = resumed_ && age_ms > kStaleMs;
    follow(decide(plan, project, view), plan, view.now);
    if (wanted_ != stored_ || (age_ms > kHeartbeatMs && !*stale_)) {
      wanted_.written = view.now.wall;
      update_restore_record(project, view);
    }
  }
  if (wanted_ != stored_ && defective(Defect::kActsBeforeStoring) && wanted_.active())
    stored_ = wanted_;
  busy_ = wanted_ != stored_ || action_;
  if (wanted_ != stored_) return Store{wanted_};
  if (!action_) return {};
  memory_.asked = view.now.mono;
  return *std::exchange(action_, std::nullopt);
}

Next Runner::decide(const Plan& plan, const Project& project, const ClusterView& view) {
  const PlannedStep& step = course_of(plan, wanted_).at(position_in(plan, wanted_, wanted_.step));
  if (auto next = interruption(step, view)) return std::move(*next);
  Turn turn{wanted_, project,      view,
            memory_, last_served_, std::exchange(answer_, std::nullopt),
            signal_, resumed_,     stale_ == true};
  if (auto next = wanted_.kind == Operation::Kind::kDrill     ? guard_drill(turn)
                  : wanted_.kind == Operation::Kind::kRestore ? guard_restore(turn)
                  : wanted_.kind == Operation::Kind::kUpdate  ? guard_update(turn)
                                                              : std::nullopt)
    return std::move(*next);
  return std::visit([&](const auto& one) { return op::advance(one, turn); }, step.step);
}

/// What ends a step from outside.
std::optional<Next> Runner::interruption(const PlannedStep& step, const ClusterView& view) {
  // Half of a drill proves nothing, so it only goes home.
  if (resumed_ && !std::exchange(restart_noted_, true) && wanted_.kind == Operation::Kind::kDrill) {
    const bool known = std::exchange(wanted_.drill.interrupted, true);
    if (!known) wanted_.add_error(wanted_.owner_name + " restarted during the drill");
    wanted_.state = Operation::State::kUndoing;
    return Redo{"returning"};
  }
  if (wanted_.state != Operation::State::kRunning || !step.cancellable) return std::nullopt;
  const Plan plan = plan_of(wanted_);
  const auto then = plan.undoes_failure_in(step.name) ? Operation::State::kUndoing
                                                      : Operation::State::kInterrupted;
  if (signal_ == OperationSignal::kCancel) return Fail{"it was cancelled", then};
  if (const Operation* rival = view.operations.rival_of(wanted_))
    return Fail{rival->title() + " had begun on " + rival->owner_name, then};
  if (!wanted_.by_command() && view.operations.reachable.size() > 1 &&
      view.now.mono - began_ < kSettle)
    return Wait{};
  return std::nullopt;
}

void Runner::follow(Next next, const Plan& plan, Now now) {
  using enum Operation::State;
  const size_t at = position_in(plan, wanted_, wanted_.step);
  if (auto* wait = std::get_if<Wait>(&next)) {
    progress_ = std::move(wait->reason);
    if (wait->idle) due_ = kNever;
  } else if (auto* action = std::get_if<Action>(&next)) {
    action_ = std::move(*action);
  } else if (const auto* redo = std::get_if<Redo>(&next)) {
    enter(course_of(plan, wanted_).at(position_in(plan, wanted_, redo->step)), now.mono);
  } else if (const auto* failure = std::get_if<Fail>(&next)) {
    wanted_.add_error(failure->error);
    if (failure->then != kUndoing || wanted_.state == kUndoing ||
        !plan.undoes_failure_in(wanted_.step))
      return end_operation(wanted_, failure->then == kUndoing ? kFailed : failure->then, now.wall);
    wanted_.state = kUndoing;
    enter(plan.undo.front(), now.mono);
  } else if (at + 1 < course_of(plan, wanted_).size()) {
    enter(course_of(plan, wanted_)[at + 1], now.mono);
  } else {
    end_operation(wanted_, wanted_.state == kUndoing ? kUndone : kFinished, now.wall);
  }
}

void Runner::enter(const PlannedStep& step, Instant now) {
  enter_step(wanted_, step);
  memory_ = {now};
  answer_.reset();
  progress_.clear();
}

/// The hosts obey only the latest record, so each change needs a higher serial number.
void Runner::update_restore_record(const Project& project, const ClusterView& view) {
  RestoreRecord& record = wanted_.restore.record;
  const RestoreOrder& before = stored_.restore;
  if (!wanted_.restore.begun || (before.begun && record == before.record)) return;
  if (before.record.phase == RestoreRecord::Phase::kDownloading && record.holds())
    for (const ServiceEntry* service : project.services)
      if (const ServiceSpec& spec = service->doc.spec; !is_stopped(spec) && !is_job(spec))
        record.running.push_back(spec.name);
  // One that another command has taken over must not take it back.
  const uint64_t latest = project.restore == nullptr ? 0 : project.restore->serial;
  if (before.begun && latest > before.record.serial) return;
  record.serial = std::max(record.serial, latest) + 1;
  record.written = view.now.wall;
}

void Runner::stored(bool written, Instant now) {
  assert(busy_);
  busy_ = false;
  if (written) stored_ = wanted_;
  due_ = written ? now : now + kStoreAgain;
}

void Runner::answered(Result<std::string> answer, Instant now) {
  assert(busy_);
  busy_ = false;
  answer_ = std::move(answer);
  due_ = now;
}

void Runner::signal(OperationSignal signal, Instant now) {
  // A command's last word counts, and not that it ends afterwards.
  if (!signal_ || (signal == OperationSignal::kCancel && !wanted_.attached())) signal_ = signal;
  due_ = std::min(due_, now);
}

}  // namespace kith::op
