// The steps of `kith drill`: src/projects/README.md.

#include <algorithm>
#include <utility>

#include "base/size_text.h"
#include "failover/policy.h"
#include "projects/operations/drill_plan.h"
#include "projects/operations/steps.h"

namespace kith::op {
namespace {

constexpr Duration kSwitchLimit = std::chrono::minutes(10);
constexpr Duration kHealthLimit = std::chrono::minutes(5);
constexpr Duration kAnswerLimit = std::chrono::minutes(2);  ///< once it is healthy
/// It must stay healthy this long, so that a crash just after the start is seen.
constexpr Duration kDrillSteady = std::chrono::seconds(5);
constexpr Duration kAskAgain = std::chrono::seconds(5);
/// For how long the move home may be refused, unless a host has restarted.
constexpr Duration kRefusalLimit = std::chrono::seconds(30);
/// Later than this after its start, nobody expects a drill to restart the project.
constexpr int64_t kDrillResumesMs = int64_t{30} * 60'000;
/// Databases and SSH servers ban a client that keeps connecting without logging in.
constexpr Duration kOpenPortPause = std::chrono::milliseconds(500);

bool serves_on(const CopySet& set, const NodeId& node) {
  return set.phase == CopySet::Phase::kServing && set.primary == node;
}

/// Otherwise a move would promote a standby, which lacks the last writes.
bool can_hand_over(const CopySet& set) {
  return set.phase == CopySet::Phase::kServing && !set.unfit.contains(set.primary);
}

/// Notes the last moment before the outage, and gives why this step's move has failed, if it has.
std::string watch_switch(Turn& turn, const NodeId& target) {
  const CopySet& set = *turn.project.set;
  Memory& memory = turn.memory;
  if (set.primary != target &&
      (set.phase == CopySet::Phase::kServing || set.phase == CopySet::Phase::kCopying))
    turn.last_served = turn.view.now.mono;
  if (turn.answer) {
    memory.refused = *turn.answer ? "" : turn.answer->error().message;
    memory.decisions =
        transfer_from_json(turn.answer->value_or("")).value_or(TransferDoc{}).decisions;
  }
  const TransferDoc* last = memory.decisions == 0 ? nullptr : turn.view.last_move(set.slot());
  if (last == nullptr) return memory.refused;
  return last->decisions > memory.decisions ? "a `kith move` has replaced its switch"
                                            : last->refused;
}

std::string overdue_switch(const std::string& host, const CopySet& set,
                           const std::string& refused) {
  const std::string why = set.waits ? "it " + set.waits.text() : refused;
  return "it did not switch to " + host + " within " + span_text(kSwitchLimit) +
         (why.empty() ? "" : ": " + why);
}

/// Nothing once each port has answered as it did before. `Memory::cursor` counts those that have.
std::optional<Next> await_ports(Turn& turn, const NodeId& target, Operation::State on_failure) {
  const std::vector<DrillPort>& ports = turn.operation.drill.ports;
  Memory& memory = turn.memory;
  if (turn.answer && memory.cursor < ports.size()) {
    const auto got = static_cast<PortAnswer>(turn.answer->value_or("0").front() - '0');
    const bool enough = got >= ports[memory.cursor].before;
    memory.failing_since = enough || got == PortAnswer::kClosed ? kNever : turn.view.now.mono;
    if (!enough) {
      memory.answers_since = kNever;
      return Wait{};
    }
    ++memory.cursor;
  }
  while (memory.cursor < ports.size() && ports[memory.cursor].before == PortAnswer::kClosed)
    ++memory.cursor;
  if (memory.cursor == ports.size()) return std::nullopt;
  const DrillPort& port = ports[memory.cursor];
  if (turn.since(memory.healthy_since) >= kAnswerLimit)
    return Fail{
        "on " + turn.view.name_of(target) + ", " +
            (port.site.empty() ? drill_endpoint(port, target, turn.view).text() : port.site) +
            " does not answer as before",
        on_failure};
  if (memory.failing_since != kNever && turn.since(memory.failing_since) < kOpenPortPause)
    return Wait{};
  return ProbePort{target, port};
}

}  // namespace

std::optional<Next> guard_drill(Turn& turn) {
  Operation& operation = turn.operation;
  Drill& drill = operation.drill;
  if (turn.project.set == nullptr || !any_member_runs(turn.project))
    return Fail{"the project was stopped or removed, or lost its protection",
                Operation::State::kInterrupted};
  if (turn.resumed && turn.view.now.wall.ms - drill.started.ms > kDrillResumesMs)
    return Fail{"the project stays where it is", Operation::State::kInterrupted};
  if (turn.view.reaches(drill.standby) || drill.step > Drill::Step::kReturning ||
      std::exchange(drill.interrupted, true))
    return std::nullopt;
  operation.add_error(drill.standby_name + " went down during the drill");
  operation.state = Operation::State::kUndoing;
  return Redo{"returning"};
}

Next advance(const Leave& /*step*/, Turn& turn) {
  const Drill& drill = turn.operation.drill;
  const CopySet& set = *turn.project.set;
  const std::string refused = watch_switch(turn, drill.standby);
  if (serves_on(set, drill.standby)) return Done{};
  if (!refused.empty()) return Fail{refused};
  if (turn.overdue(kSwitchLimit)) return Fail{overdue_switch(drill.standby_name, set, refused)};
  if (!can_hand_over(set)) return Wait{};
  if (set.primary != drill.home)
    return Fail{"it was moved to another host", Operation::State::kInterrupted};
  if (turn.memory.asked) return Wait{};
  return HandOver{set.slot(), drill.standby};
}

Next advance(const Return& /*step*/, Turn& turn) {
  const Drill& drill = turn.operation.drill;
  const CopySet& set = *turn.project.set;
  Memory& memory = turn.memory;
  const std::string refused = watch_switch(turn, drill.home);
  if (serves_on(set, drill.home)) return Done{};
  if (turn.overdue(kSwitchLimit))
    return Fail{overdue_switch(drill.home_name, set, refused), Operation::State::kFailed};
  if (!refused.empty() && !drill.interrupted && turn.lasted(memory.failing_since) >= kRefusalLimit)
    return Fail{"it cannot return to " + drill.home_name + ": " + refused,
                Operation::State::kFailed};
  // A move to the primary cancels the one to the standby.
  const bool still_leaves = set.phase == CopySet::Phase::kCopying && set.primary == drill.home;
  if ((!can_hand_over(set) && !still_leaves) ||
      (memory.asked && turn.since(*memory.asked) < kAskAgain))
    return Wait{};
  return HandOver{set.slot(), drill.home};
}

Next advance(const Check& step, Turn& turn) {
  using enum Operation::State;
  Drill& drill = turn.operation.drill;
  Memory& memory = turn.memory;
  const NodeId& target = step.at_home ? drill.home : drill.standby;
  const std::string& host = step.at_home ? drill.home_name : drill.standby_name;
  const Operation::State on_failure = step.at_home ? kFailed : kUndoing;
  // A host that has just booted may learn only now that a standby has taken over.
  if (turn.project.set->primary != target)
    return turn.resumed ? Next(Redo{"returning"})
                        : Fail{"it was moved away from " + host, kInterrupted};
  if (const Unhealthy found = unhealthy_on(host, turn.project, turn.view); !found.text.empty()) {
    if (!found.awaits_health || memory.healthy_since != kNever) memory = {memory.entered};
    // At home it may still count as the crash loop that it was on the standby.
    if ((!step.at_home && found.crash_loop) || turn.overdue(kHealthLimit))
      return Fail{"on " + host + ", " + found.text, on_failure};
    if (!found.awaits_health) return Wait{};
    // Docker's first health check can come long after the first client is served.
    if (auto next = await_ports(turn, target, on_failure)) return std::move(*next);
    const auto is_open = [](const DrillPort& port) { return port.before != PortAnswer::kClosed; };
    if (std::ranges::any_of(drill.ports, is_open)) (void)turn.lasted(memory.answers_since);
    return Wait{};
  }
  if (memory.healthy_since == kNever) {  // only the answers from now on pass the drill
    memory.healthy_since = turn.view.now.mono;
    memory.cursor = 0;
    turn.answer.reset();
  }
  if (auto next = await_ports(turn, target, on_failure)) return std::move(*next);
  if (turn.lasted(memory.steady_since) < kDrillSteady) return Wait{};
  // After a failure the project may have been down for longer than this switch took.
  if (const auto served = std::exchange(turn.last_served, std::nullopt);
      served && turn.operation.error.empty())
    (step.at_home ? drill.outage_back : drill.outage_there) =
        std::chrono::ceil<std::chrono::milliseconds>(
            std::min(memory.answers_since, memory.steady_since) - *served);
  return Done{};
}

}  // namespace kith::op
