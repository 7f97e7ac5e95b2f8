// The steps that stop, start and await a project's services.

#include <algorithm>

#include "base/json.h"
#include "projects/hosts/unit_status.h"
#include "projects/operations/drill_plan.h"
#include "projects/operations/steps.h"
#include "projects/protection.h"
#include "snapshots/definitions.h"
#include "state/daily_labels.h"
#include "state/leave.h"
#include "state/lifecycle.h"
#include "state/unit_service.h"

namespace kith::op {
namespace {

constexpr Duration kEditAgain = std::chrono::seconds(1);
/// Beyond a service's grace period.
constexpr Duration kStopSlack = std::chrono::seconds(60);
/// A service has to stay up this long, so that a crash at its start is seen.
constexpr Duration kStaysUp = std::chrono::seconds(2);
constexpr Duration kStaysUpAfterFailure = std::chrono::seconds(10);
/// Hosts learn of each other's changes within this, and retry what has failed.
constexpr Duration kObjectionLasts = std::chrono::seconds(45);

bool names(const Operation& operation, const ServiceEntry& service) {
  return std::ranges::count(operation.services, service.doc.name) != 0;
}

/// Whether another of `left` depends on it.
bool is_needed(const ServiceEntry& service, const std::vector<const ServiceEntry*>& left) {
  return std::ranges::any_of(left, [&](const ServiceEntry* other) {
    return other != &service && std::ranges::count(other->doc.spec.dependencies, service.doc.name,
                                                   &Dependency::service) != 0;
  });
}

/// Only its host knows the grace periods of a unit's containers.
Duration longest_stop(const ServiceSpec& spec) {
  return is_unit(spec) ? kLongestStop : spec.stop_grace;
}

Next await_stop(const std::vector<const ServiceEntry*>& left, const Turn& turn) {
  const Duration waited = turn.since(turn.memory.asked.value_or(turn.memory.entered));
  for (const ServiceEntry* service : left)
    if (const TaskRecord* task = unended_task(turn.view, service->doc.name);
        task != nullptr && is_stopped(service->doc.spec) &&
        waited > longest_stop(service->doc.spec) + kStopSlack)
      return Fail{Subject::of(task->slot).text() + " has not stopped on " +
                  turn.view.name_of(task->node) + ". Run `kith doctor` there"};
  return Wait{};
}

bool is_troubled(const ServiceHealth& health) {
  return health.state == ServiceState::kDown || health.state == ServiceState::kDegraded;
}

bool is_coming(const ServiceHealth& health) {
  return health.state == ServiceState::kStarting ||
         (health.state == ServiceState::kUpdating && health.running < health.desired);
}

/// Services that are up on another host than its target do not finish a move. If the restart of the
/// move's owner has taken them there, it moves them again.
std::optional<Next> after_failover(const Turn& turn) {
  const MoveOrder& move = turn.operation.move;
  const CopySet* set = turn.project.set;
  if (turn.operation.kind != Operation::Kind::kMove || set == nullptr || set->primary.none() ||
      set->owner() == move.to)
    return std::nullopt;
  if (turn.resumed) return Redo{"move"};
  return Fail{"it has left " + move.to_name + " again, for " + turn.view.name_of(set->owner()),
              Operation::State::kInterrupted};
}

/// Its services are up, and a standby has its data.
bool has_other_risk(const ProjectStatus& status, const Project& project) {
  const auto of_service = [](const Objection& one) { return one.code.starts_with("service_"); };
  const auto current = [](const auto& standby) { return standby.second == StandbyState::kCurrent; };
  return project.set != nullptr && std::ranges::any_of(project.set->record.standbys, current) &&
         std::ranges::none_of(status.objections, of_service);
}

/// Of a protected host: a project that the operation does not concern.
bool is_bystander(const Operation& operation, const std::string& name) {
  const RestoreRecord& record = operation.restore.record;
  return !record.member.empty() && name != record.member && !record.stops.contains(name);
}

/// Whatever is wrong with another project, it does not hold up the restore of this one.
void drop_bystanders(const Turn& turn, ProjectStatus& host) {
  const auto only_reads = [&](const std::string& name) {
    return turn.project.set != nullptr &&
           std::ranges::any_of(turn.project.set->fates, [&](const PartFate& part) {
             return part.projects.contains(turn.operation.restore.record.member) &&
                    part.readers.contains(name);
           });
  };
  const auto is_own = [&](const Objection& one) {
    return std::ranges::any_of(host.members, [&](const ProjectStatus& member) {
      return !is_bystander(turn.operation, member.name) && !only_reads(member.name) &&
             std::ranges::count(member.objections, one.text, &Objection::text) != 0;
    });
  };
  if (turn.operation.restore.record.member.empty()) return;
  std::erase_if(host.objections, std::not_fn(is_own));
  if (host.state == ProjectState::kAtRisk &&
      std::ranges::all_of(host.objections, &Objection::passing))
    host.state = ProjectState::kSyncing;
}

/// The record of a restore has the keeper stop these, and the other projects go on.
Next await_keeper(const Turn& turn) {
  const RestoreRecord& record = turn.operation.restore.record;
  for (const auto& [name, project] : unit_or_empty(turn.project).projects) {
    if (!record.stops.contains(name) || project.trouble == kStoppedForRestore + record.id) continue;
    if (!turn.overdue(turn.operation.patience)) return Wait{"stopping " + name};
    return Fail{name + " has not stopped. `kith doctor` on its host may show why"};
  }
  return Done{};
}

/// The task of a protected host runs before its containers do.
bool containers_start(const Turn& turn) {
  const Project& host = turn.project;
  return std::ranges::any_of(unit_or_empty(host).projects, [&](const auto& one) {
    if (is_bystander(turn.operation, one.first)) return false;
    if (one.second.trouble.starts_with(kStoppedForRestore)) return true;
    const Objections own = unit_project_objections(host, one.first, turn.view);
    return any_member_runs(host) && !own.empty() && own.front().code == "service_starting";
  });
}

}  // namespace

std::optional<Next> retry_edit(Turn& turn) {
  Memory& memory = turn.memory;
  if (turn.answer) memory.refused = *turn.answer ? "" : turn.answer->error().message;
  if (memory.refused.empty()) {
    memory.failing_since = kNever;
    return std::nullopt;
  }
  if (turn.lasted(memory.failing_since) >= std::min(turn.operation.patience, kStopSlack))
    return Fail{memory.refused};
  if (turn.since(memory.asked.value_or(memory.entered)) < kEditAgain) return Wait{memory.refused};
  return std::nullopt;
}

const TaskRecord* unended_task(const ClusterView& view, const std::string& service) {
  const auto task = std::ranges::find_if(view.tasks, [&](const TaskRecord& one) {
    return one.slot.service == service && one.state <= TaskState::kRunning &&
           (one.node.none() || view.reaches(one.node));
  });
  return task == view.tasks.end() ? nullptr : &*task;
}

Next advance(const Stop& /*step*/, Turn& turn) {
  if (!turn.operation.restore.record.stops.empty()) return await_keeper(turn);
  if (auto next = retry_edit(turn)) return std::move(*next);
  // Services in no stack have nothing to do with each other, so the others keep running.
  const bool whole = turn.project.name != kClusterProject;
  if (whole && !turn.project.one_offs.empty())
    return Remove{"service", turn.project.one_offs.front()->doc.id};
  std::vector<const ServiceEntry*> left;
  for (const ServiceEntry* service : turn.project.services) {
    const ServiceDoc& doc = service->doc;
    const bool runs = unended_task(turn.view, doc.name) != nullptr;
    if (!whole && !names(turn.operation, *service)) continue;
    // A job cannot be stopped, and a migration that hangs may be the reason for a restore.
    if (is_job(doc.spec) && runs) {
      turn.operation.add_note("The running job " + doc.name +
                              " is removed. `kith deploy` runs it again.");
      return Remove{"service", doc.id};
    }
    if (!is_job(doc.spec) && (runs || !is_stopped(doc.spec))) left.push_back(service);
  }
  if (left.empty()) return Done{};
  // Labels that were written by hand can form a cycle, which is broken anywhere.
  const bool cycle =
      std::ranges::all_of(left, [&](const ServiceEntry* one) { return is_needed(*one, left); });
  for (const ServiceEntry* service : left)
    if (!is_stopped(service->doc.spec) && (cycle || !is_needed(*service, left))) {
      Json spec = Json::parse(service->doc.spec_json);
      mark_stopped(spec, std::nullopt);
      if (turn.operation.kind == Operation::Kind::kUpdate)
        spec["Labels"][kUpdateStopLabel] = "true";
      return SetSpec{service->doc.id, service->version_index, dump(spec)};
    }
  return await_stop(left, turn);
}

// The agents keep the order in which the services start.
Next advance(const Start& /*step*/, Turn& turn) {
  if (auto next = retry_edit(turn)) return std::move(*next);
  for (const ServiceEntry* service : turn.project.services) {
    Json spec = Json::parse(service->doc.spec_json);
    if (!names(turn.operation, *service) || !was_stopped(spec)) continue;
    if (const Status free =
            turn.view.operations.check(Activity::kStart, turn.project.name, turn.operation.id);
        !free)
      return Fail{free.error().message};
    mark_started(spec);
    return SetSpec{service->doc.id, service->version_index, dump(spec)};
  }
  return Done{};
}

Next advance(const AwaitReady& step, Turn& turn) {
  const Operation& operation = turn.operation;
  Memory& memory = turn.memory;
  if (operation.way_back.checked && operation.state == Operation::State::kRunning) return Done{};
  if (auto next = after_failover(turn)) return std::move(*next);
  for (const std::string& name : operation.services)
    if (turn.project.service(name) == nullptr && !step.lenient)
      return Fail{Subject::of(name).with_kind() + " was removed meanwhile",
                  Operation::State::kInterrupted};
  for (const ServiceHealth& health : turn.project.health(turn.view)) {
    if (std::ranges::count(operation.services, health.name) == 0) continue;
    const bool fails = is_troubled(health) && health.problem != ServiceProblem::kWaiting;
    if ((!is_troubled(health) && !is_coming(health)) || (step.lenient && fails)) continue;
    memory.steady_since = kNever;
    if (fails) memory.failing_since = turn.view.now.mono;
    const Subject subject = Subject::of(health.name);
    const std::string state = subject.text() + " is " + std::string(to_string(health.state));
    if (health.problem != ServiceProblem::kUpdatePaused && !turn.overdue(operation.patience))
      return Wait{is_troubled(health) ? state + ": " + health.reason : ""};
    if (step.lenient) return Done{};
    return Fail{state + " at the timeout. " + (health.reason.empty() ? "" : health.reason + " ") +
                subject.tasks_command() + " shows more"};
  }
  if (containers_start(turn) && !turn.overdue(operation.patience)) return Wait{};
  const Duration steady = memory.failing_since == kNever ? kStaysUp : kStaysUpAfterFailure;
  if (turn.lasted(memory.steady_since) < steady && !operation.services.empty()) return Wait{};
  return Done{};
}

// A first copy can take hours, so an objection that ends by itself has no time limit.
Next advance(const AwaitStandby& /*step*/, Turn& turn) {
  constexpr Duration kJudgeAgain = std::chrono::milliseconds(500);
  Memory& memory = turn.memory;
  if (memory.asked && turn.since(*memory.asked) < kJudgeAgain) return Wait{memory.refused};
  memory.asked = turn.view.now.mono;
  std::vector<ProjectStatus> all = project_statuses(turn.view);
  const auto status = std::ranges::find(all, turn.project.name, &ProjectStatus::name);
  if (status != all.end()) drop_bystanders(turn, *status);
  if (status == all.end() || status->objections.empty()) return Done{};
  const auto runs_tasks = [](const NodeEntry& node) { return node.view.runs_tasks; };
  if (status->standbys.empty() && std::ranges::count_if(turn.view.nodes, runs_tasks) < 2) {
    turn.operation.add_note("warning: " + status->subject().text() +
                            " has no standby until a second host with Docker joins");
    return Done{};
  }
  const CopySet* set = turn.project.set;
  const auto can_stand_by = [&](const NodeEntry& node) {
    const NodeId& id = node.view.id;
    return node.view.runs_tasks && id != set->primary && turn.view.reaches(id) &&
           (set->record.standbys.empty() || set->record.standbys.contains(id));
  };
  // After a failover, the points are read on the host that is left.
  if (turn.operation.restore.record.from_points() && set != nullptr &&
      status->state == ProjectState::kAtRisk &&
      std::ranges::none_of(turn.view.nodes, can_stand_by)) {
    turn.operation.add_note("warning: " + status->subject().text() + " " + status->summary());
    return Done{};
  }
  // Such as the loss of the host that was the reason for the restore.
  if (status->state == ProjectState::kAtRisk && has_other_risk(*status, turn.project) &&
      turn.lasted(memory.failing_since) >= kStaysUpAfterFailure) {
    turn.operation.add_note("warning: " + status->subject().text() + " " + status->summary());
    return Done{};
  }
  if (status->state == ProjectState::kSyncing)
    memory.failing_since = kNever;
  else if (turn.lasted(memory.failing_since) >= std::min(turn.operation.patience, kObjectionLasts))
    return Fail{status->subject().text() + " " + status->summary()};
  memory.refused = status->objections.front().text;
  return Wait{memory.refused};
}

}  // namespace kith::op
