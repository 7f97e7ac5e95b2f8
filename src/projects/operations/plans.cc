#include "projects/operations/plans.h"

#include <algorithm>
#include <cassert>
#include <utility>

#include "base/size_text.h"
#include "snapshots/definitions.h"

namespace kith::op {
namespace {

using Kind = Operation::Kind;
using State = Operation::State;
using RestorePhase = RestoreRecord::Phase;

Plan drill_plan(const Drill& drill) {
  const PlannedStep back{"returning", "switching back to " + drill.home_name, Return{}, false};
  const PlannedStep check{"checking_home", "checking it on " + drill.home_name, Check{true}};
  return {{{"leaving", "switching to " + drill.standby_name, Leave{}},
           {"checking_standby", "checking it on " + drill.standby_name, Check{false}},
           back,
           check},
          check.name,
          {back, check}};
}

Plan move_plan(const MoveOrder& move) {
  Plan out{{{"move", "moving to " + move.to_name, Move{}}},
           "move",
           {{"cancel_move", "cancelling the move to " + move.to_name, CancelMove{}}}};
  if (!move.data_only)
    out.steps.push_back({"await_ready", "waiting for its services", AwaitReady{}});
  if (move.sets_home) out.steps.push_back({"set_home", "changing its home", SetHome{}});
  return out;
}

/// SwapData changes nothing unless it succeeds, and Unstage asks the copier whether it has.
Plan restore_plan(const MoveOrder& promotion) {
  const std::string first =
      promotion.to.none() ? "preparing the restore" : "promoting the standby " + promotion.to_name;
  return {{{"promote", first, Move{}},
           {"discard", "deleting any earlier download", DiscardEarlier{}},
           {"download", "downloading", Download{}},
           // During a long download, a host removes the images again.
           {"hold", "checking its images", Download{}},
           {"stop", "stopping its services", Stop{}},
           {"swap", "replacing its data", SwapData{}, false},
           {"prune", "removing the services that the snapshot lacks", Prune{}, false},
           {"define", "restoring its services", Define{}, false},
           {"await_ready", "waiting for its services", AwaitReady{}},
           {"await_standby", "waiting for its standby", AwaitStandby{}}},
          "swap",
          {{"unstage", "deleting the download", Unstage{}},
           {"start", "starting its services again", Start{}},
           {"await_ready", "waiting for its services", AwaitReady{true}}}};
}

/// It leaves the definitions alone.
Plan path_plan(const RestoreOrder& order) {
  Plan out = restore_plan({});
  std::erase_if(out.steps, [&](const PlannedStep& step) {
    return step.name == "promote" || step.name == "prune" || (order.adds && step.name == "stop");
  });
  const auto named = [&](const char* name) {
    return std::ranges::find(out.steps, name, &PlannedStep::name);
  };
  named("hold")->doing = "checking the download";
  named("swap")->doing = "putting it in place";
  *named("await_ready") = {"await_ready", "waiting for its services", AwaitReady{true}};
  *named("define") = {"start", "starting any stopped service", Start{}, false};
  return out;
}

Plan protect_plan(const WayBack& way_back) {
  using enum LocalWork::Job;
  // Only Compose's containers are worth going back to once the services exist.
  return {{{kCommandStep, "creating its services", Command{}, false},
           {"cover", "protecting its services", Cover{}},
           {"await_ready", "waiting for its services", AwaitReady{}},
           {"retire", "retiring Compose's containers", OnThisHost{kRetire}, false}},
          way_back.takes_over ? "await_ready" : kCommandStep,
          {{"remove", "removing its new services", RemoveObjects{}},
           {"give_back", "starting Compose's containers again", OnThisHost{kGiveBack}}}};
}

Plan eject_plan() {
  return {{{kCommandStep, "preparing it for Compose", Command{}, false},
           {"remove", "removing its services", RemoveObjects{}, false},
           {"release", "waiting for Docker", OnThisHost{LocalWork::Job::kRelease}, false}},
          kCommandStep,
          {{"start", "starting its services again", Start{}},
           {"await_ready", "waiting for its services", AwaitReady{true}}}};
}

Plan update_plan(const UpdateOrder& order, bool of_host) {
  using enum UpdateWork::Job;
  using Backup = UpdateOrder::Backup;
  const auto either = [&](const Step& in_place, const Step& of_stack) {
    return of_host ? in_place : of_stack;
  };
  const PlannedStep pull{"pull", "pulling its images", either(Pull{}, FetchImages{})};
  if (order.backup == Backup::kNeedless) return {{pull, {"up", "updating its services", Roll{}}}};
  return {
      {pull,
       {"note_ports", "noting how it answers", NotePorts{}},
       {"try_point", "preparing its way back", TakeBackup{false}},
       {"stop", "stopping it", either(RunCompose{kStop}, Stop{})},
       {"point", order.backup == Backup::kPoint ? "taking a restore point" : "taking a snapshot",
        TakeBackup{true}},
       {"up", "starting the new version", either(RunCompose{kUp}, StartNew{}), of_host},
       {"watch", "watching the new version for " + span_text(order.watch), Watch{false}}},
      "watch",
      {{"examine", "reading its log", Examine{}},
       {"restore", "bringing back its old data and images", RestoreBackup{}},
       {"start", "starting the old version", either(StartOld{}, StartAgain{})},
       {"check", "checking the old version", Watch{true}}}};
}

Drill::Step drill_step_named(const std::string& name) {
  using enum Drill::Step;
  return name == "leaving"            ? kLeaving
         : name == "checking_standby" ? kCheckingStandby
         : name == "returning"        ? kReturning
                                      : kCheckingHome;
}

/// A restore's own record follows the operation's steps by its phase.
void enter_phase(Operation& operation) {
  static const std::map<std::string, RestorePhase> kPhases = {
      {"discard", RestorePhase::kDownloading}, {"download", RestorePhase::kDownloading},
      {"hold", RestorePhase::kStopping},       {"swap", RestorePhase::kReplacing},
      {"start", RestorePhase::kStarting},      {"await_ready", RestorePhase::kStarting}};
  RestoreOrder& restore = operation.restore;
  if (operation.state == State::kUndoing) {
    if (operation.step != "unstage") restore.record.phase = RestorePhase::kOver;
  } else if (const auto phase = kPhases.find(operation.step); phase != kPhases.end()) {
    restore.record.phase = std::max(restore.record.phase, phase->second);
    restore.begun = true;
  }
}

Status check_asked(const Operation& asked) {
  const auto refuse = [](const std::string& why) { return fail(ErrorCode::kInvalid, why); };
  if (asked.project.find('/') != std::string::npos || asked.record_name().size() > kMaxActionName)
    return refuse("'" + asked.project + "' is not the name of a project");
  if (asked.kind == Kind::kMove && asked.move.to.none()) return refuse("a move needs a host");
  if (asked.project == kClusterProject && !asked.move.to.none())
    return refuse(
        "the services that are in no stack do not move together. Move each with `kith move`");
  if (asked.kind != Kind::kRestore) return {};
  if (asked.restore.record.project != asked.project)
    return refuse("the restore is not that of " + asked.project);
  const auto record = restore_record_from_json(to_json(asked.restore.record));
  return record ? Status{} : fail(record.error());
}

}  // namespace

bool Plan::undoes_failure_in(const std::string& step) const {
  const auto last = std::ranges::find(steps, commit, &PlannedStep::name);
  assert(last != steps.end() || commit.empty());
  return last != steps.end() && std::ranges::find(steps, step, &PlannedStep::name) <= last;
}

Plan plan_of(const Operation& operation) {
  switch (operation.kind) {
    case Kind::kDrill:
      return drill_plan(operation.drill);
    case Kind::kMove:
      return move_plan(operation.move);
    case Kind::kRestore:
      return operation.restore.record.path.empty() ? restore_plan(operation.move)
                                                   : path_plan(operation.restore);
    case Kind::kProtect:
      return protect_plan(operation.way_back);
    case Kind::kEject:
      return eject_plan();
    case Kind::kUpdate:
      return update_plan(operation.update, operation.of_host);
    case Kind::kDeploy:
      break;
  }
  return {{{kCommandStep, "updating its services", Command{}}}};
}

void enter_step(Operation& operation, const PlannedStep& step) {
  assert(operation.active());
  operation.step = step.name;
  operation.doing = step.doing;
  if (operation.kind == Kind::kRestore) enter_phase(operation);
  if (operation.kind != Kind::kDrill) return;
  operation.drill.step = drill_step_named(step.name);
  operation.drill.error = operation.error;
}

void end_operation(Operation& operation, State state, WallTime now) {
  operation.state = state;
  assert(!operation.active());
  operation.written = now;
  // Its data matches its definitions, or is as it was.
  RestoreRecord& record = operation.restore.record;
  if (state != State::kFailed && !record.holds()) record.phase = RestorePhase::kOver;
  if (operation.kind != Kind::kDrill) return;
  operation.drill.step = Drill::Step::kDone;
  operation.drill.error = operation.error;
  operation.drill.ended = now;
}

int restore_stage(const Operation& operation) {
  static const std::map<std::string, int> kStages = {
      {"hold", 1},   {"stop", 1},        {"swap", 1},         {"prune", 2},
      {"define", 2}, {"await_ready", 3}, {"await_standby", 3}};
  const auto stage = kStages.find(operation.step);
  return stage == kStages.end() ? 0 : stage->second;
}

Result<Operation> accept(Operation asked, const NodeId& owner, const std::string& owner_name,
                         WallTime now) {
  if (Status valid = check_asked(asked); !valid) return fail(valid.error());
  asked.id.clear();
  asked.owner = owner;
  asked.owner_name = owner_name;
  asked.started = asked.written = now;
  if (!asked.update.taken_from.empty()) return asked;
  asked.state = asked.restore.abandons ? State::kUndoing : State::kRunning;
  asked.restore.begun = asked.restore.abandons;
  const Plan plan = plan_of(asked);
  // It has run on the restored data since, so that must not be replaced again.
  const bool only_checks = asked.restore.record.phase == RestorePhase::kStarting;
  enter_step(asked, asked.restore.abandons ? plan.undo.front()
                    : only_checks
                        ? *std::ranges::find(plan.steps, "await_ready", &PlannedStep::name)
                        : plan.steps.front());
  return asked;
}

Operation operation_of(const std::string& project, const Drill& drill) {
  Operation out{.project = project,
                .kind = Kind::kDrill,
                .id = "drill-" + std::to_string(drill.id) + "-" + project,
                .owner = drill.home,
                .owner_name = drill.home_name,
                .started = drill.started,
                .written = drill.started,
                .error = drill.error,
                .drill = drill};
  enter_step(out, drill_plan(drill).steps.at(static_cast<size_t>(drill.step)));
  return out;
}

}  // namespace kith::op
