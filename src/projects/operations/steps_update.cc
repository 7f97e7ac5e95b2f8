// The steps of `kith update`: src/projects/README.md.

#include <algorithm>
#include <utility>

#include "base/listed.h"
#include "base/size_text.h"
#include "projects/hosts/unit_status.h"
#include "projects/operations/drill_plan.h"
#include "projects/operations/stack_data.h"
#include "projects/operations/update_json.h"
#include "projects/operations/update_plan.h"
#include "projects/operations/update_steps.h"
#include "state/points_json.h"

namespace kith::op {
namespace {

using Backup = UpdateOrder::Backup;

constexpr Duration kBetweenJobs = std::chrono::seconds(1);
constexpr Duration kBetweenTries = std::chrono::seconds(3);
constexpr Duration kToStartContainers = std::chrono::seconds(30);
/// It may be the first one. The project runs meanwhile.
constexpr Duration kToUploadSnapshot = std::chrono::hours(3);
constexpr const char* kRehearsal = "rehearsal";
constexpr Duration kToReachPoint = std::chrono::seconds(30);
/// Beyond its own limits. The new version has had too many writes by then.
constexpr Duration kUndoLapses = std::chrono::minutes(30);

/// Repeats a job that may work later, until Operation::patience is over.
Next repeat_work(Turn& turn, UpdateWork::Job job) {
  Memory& memory = turn.memory;
  if (turn.answer && *turn.answer) return Done{};
  if (turn.answer) memory.refused = turn.answer->error().message;
  if (turn.answer && turn.overdue(turn.operation.patience)) return Fail{memory.refused};
  if (memory.asked && turn.since(*memory.asked) < kBetweenJobs) return Wait{memory.refused};
  return update_work(turn, job);
}

bool awaits_containers(const Turn& turn) {
  return !turn.answer && !turn.overdue(kToStartContainers) && is_started_by_kith(turn);
}

/// The latest one that brings back the update's backup, or null.
const Operation* restore_of(const Turn& turn) {
  const Operation* found = nullptr;
  const UpdateOrder& order = turn.operation.update;
  for (const Operation& one : turn.view.operations.all)
    if (const RestoreRecord& record = one.restore.record;
        one.kind == Operation::Kind::kRestore && one.project == turn.operation.project &&
        (record.member == order.member || !turn.operation.of_host) &&
        record.snapshot == order.snapshot && record.path.empty() && one.started >= order.started)
      found = &one;
  return found;
}

/// Null if it has no standby copies.
const CopySet* copies_of(const Turn& turn) {
  return turn.operation.of_host
             ? turn.project.set
             : stack_data(turn.project, turn.operation.update.member, turn.view).set;
}

/// Done once the standby has one with all items, and at the stop with every write.
Next take_point(const TakeBackup& step, Turn& turn, int64_t& time) {
  Memory& memory = turn.memory;
  const std::string& member = turn.operation.update.member;
  const CopySet* set = copies_of(turn);
  if (set == nullptr || set->items.empty()) return Fail{"it has no standby"};
  const bool of_host = turn.operation.of_host;
  if (!turn.answer)
    return RequestPoint{of_host ? turn.project.unit->definition(member) : set->items.front(),
                        step.at_stop ? memory.entered : Instant::min()};
  const std::string lack = "the standby cannot keep a restore point of it: ";
  const auto taken = *turn.answer ? from_json_text<PointAnswer>(**turn.answer, "its answer")
                                  : fail(turn.answer->error());
  if (!taken || taken->series.empty() || taken->series.front().times.empty()) {
    memory.refused = taken ? "it has taken none" : taken.error().message;
    return turn.overdue(kToReachPoint) ? Next(Fail{lack + memory.refused}) : Wait{memory.refused};
  }
  const PointSeries& point = taken->series.front();
  for (const StorageItem& item : of_host ? fate_of_member(turn.project, member)->items : set->items)
    if (std::ranges::count(point.items, item) == 0)
      return Fail{lack + "it would lack " + item.text()};
  time = point.times.front();
  return Done{};
}

/// While the project runs, the next kind of backup can take the place of one that has failed.
Next do_without(const std::string& why, const TakeBackup& step, Turn& turn) {
  UpdateOrder& order = turn.operation.update;
  if (step.at_stop) return Fail{why};
  order.backup = order.backup == Backup::kPoint ? Backup::kSnapshot : Backup::kNone;
  order.lacks += (order.lacks.empty() ? "" : ", and ") + why;
  return Wait{};
}

}  // namespace

bool was_disturbed(const Turn& turn) {
  return turn.resumed || !turn.operation.update.taken_from.empty();
}

UpdateWork update_work(const Turn& turn, UpdateWork::Job job) {
  return {job, turn.operation.update, turn.operation.patience, turn.operation.project};
}

bool is_started_by_kith(const Turn& turn) {
  return turn.operation.of_host &&
         std::ranges::count(
             unit_project_objections(turn.project, turn.operation.update.member, turn.view),
             kProjectStarting, &Objection::code) != 0;
}

bool has_new_image(const WatchedProject& found, const PulledImages& pulled) {
  return std::ranges::any_of(found.containers, [&](const WatchedContainer& one) {
    return !pulled.old_images.contains(image_of_service(one));
  });
}

/// A service that ran before, and has no container. Empty if there is none.
std::string missing_service(const WatchedProject& found, const PulledImages& pulled) {
  for (const auto& [service, count] : pulled.replicas)
    if (std::ranges::count(found.containers, service, &WatchedContainer::service) == 0)
      return service;
  return {};
}

std::optional<Next> guard_update(Turn& turn) {
  Operation& operation = turn.operation;
  UpdateOrder& order = operation.update;
  if (operation.of_host ? !unit_or_empty(turn.project).projects.contains(order.member)
                        : updated_services(turn.project, order.member).empty())
    return Fail{"the project was removed, or lost its protection", Operation::State::kInterrupted};
  if (order.backup == Backup::kNeedless) return std::nullopt;
  // A stack cannot stay half started, and its edits can be repeated.
  const bool must_go_on = !operation.of_host && operation.step == "up";
  const Duration age = std::chrono::milliseconds(turn.view.now.wall.ms - order.started.ms);
  if (order.point != 0 && !order.migrated && was_disturbed(turn) && !must_go_on &&
      age > 2 * operation.patience + order.watch + kUndoLapses)
    return Fail{"it was held up for " + span_text(age) + ", so the project stays as it is" +
                    way_back_text(order),
                Operation::State::kFailed};
  if (const UpdateSeat seat = update_seat(operation, turn.project, turn.view);
      seat.host != turn.view.self || !seat.ready) {
    if (seat.host != turn.view.self) order.taken_from = operation.owner_name;
    turn.memory = {turn.view.now.mono};
    return Wait{"waiting for the project to run on a host"};
  }
  if (operation.state != Operation::State::kRunning || !was_disturbed(turn) || must_go_on ||
      operation.step == "watch")
    return std::nullopt;
  return Fail{order.taken_from.empty() ? operation.owner_name + " restarted"
                                       : "the project has left " + order.taken_from};
}

Next advance(const Pull& /*step*/, Turn& turn) {
  UpdateOrder& order = turn.operation.update;
  if (!turn.answer) return update_work(turn, UpdateWork::Job::kPull);
  const auto pulled = *turn.answer ? from_json_text<PulledImages>(**turn.answer, "the images")
                                   : fail(turn.answer->error());
  if (!pulled) return Fail{pulled.error().message};
  order.pulled = *pulled;
  return judge_pull(turn);
}

Next judge_pull(Turn& turn) {
  const UpdateOrder& order = turn.operation.update;
  const PulledImages& pulled = order.pulled;
  const auto has_run = [&](const auto& one) { return order.rejected.contains(one.second); };
  const Duration age = std::chrono::milliseconds(
      std::clamp<int64_t>(turn.view.now.wall.ms - pulled.built.ms, 0, int64_t{1} << 42));
  const std::string why = pulled.newer.empty() ? " has no newer image for a service that runs."
                          : !order.retries && std::ranges::all_of(pulled.newer, has_run)
                              ? " is left alone, because the update to its newest image has been "
                                "undone before. `kith update " +
                                    order.member + "` tries it again."
                          : age < order.min_age
                              ? " waits, because its new image is only " + span_text(age) + " old."
                              : "";
  if (!why.empty())
    return turn.operation.add_note(order.member + why), Fail{{}, Operation::State::kFinished};
  return Done{};
}

Next advance(const NotePorts& /*step*/, Turn& turn) {
  std::vector<DrillPort>& ports = turn.operation.update.ports;
  size_t& at = turn.memory.cursor;
  if (turn.answer) {
    const std::string got = turn.answer->value_or("0");
    DrillPort& port = ports.at(at++);
    port.status = static_cast<uint16_t>(std::atoi(got.c_str() + 1));
    port.before = port.site.empty() ? static_cast<PortAnswer>(got.front() - '0')
                                    : site_answer(port, port.status);
  }
  if (at == ports.size()) return Done{};
  DrillPort asked = ports[at];
  asked.before = PortAnswer::kServes;
  return ProbePort{turn.view.self, asked};
}

Next advance(const TakeBackup& step, Turn& turn) {
  UpdateOrder& order = turn.operation.update;
  int64_t time = turn.view.now.wall.ms;
  if (order.backup == Backup::kNone && !order.without_backup) {
    order.awaits_consent = true;
    return Fail{"kith could not undo it, because " + order.lacks};
  }
  if (turn.memory.subject == kRehearsal) {
    turn.memory.subject.clear();
    if (turn.answer && !*turn.answer) {
      order.backup = Backup::kNone;
      order.lacks = turn.answer->error().message;
      return Wait{};
    }
    if (order.backup == Backup::kSnapshot)
      turn.operation.add_note(
          "A snapshot is its way back, because " + order.lacks +
          ". Files that snapshots exclude would stay as the new version leaves them.");
    return order.stopped = true, Done{};
  }
  std::string id;
  if (order.backup == Backup::kPoint) {
    Next next = take_point(step, turn, time);
    if (const auto* failure = std::get_if<Fail>(&next))
      return do_without(failure->error, step, turn);
    if (!std::holds_alternative<Done>(next)) return next;
    id = std::string(kPointIdPrefix) + std::to_string(time);
  } else if (order.backup == Backup::kSnapshot) {
    // The first one uploads while the project runs, so that the second has little to do.
    UpdateWork upload = update_work(turn, UpdateWork::Job::kSnapshot);
    if (!step.at_stop) upload.patience = kToUploadSnapshot;
    if (!turn.answer) return upload;
    if (!*turn.answer)
      return do_without("no snapshot has its data: " + turn.answer->error().message, step, turn);
    id = **turn.answer;
  }
  if (!step.at_stop && id.empty()) return order.stopped = true, Done{};
  if (!step.at_stop) {
    turn.memory.subject = kRehearsal;
    UpdateWork rehearsal = update_work(turn, UpdateWork::Job::kRehearse);
    rehearsal.order.snapshot = id;
    return rehearsal;
  }
  order.snapshot = id;
  order.point = time;
  order.rejected.clear();
  for (const auto& [tag, image] : order.pulled.newer) order.rejected.insert(image);
  order.started = turn.view.now.wall;
  return Done{};
}

Next advance(const RunCompose& step, Turn& turn) {
  UpdateOrder& order = turn.operation.update;
  if (!turn.answer) return update_work(turn, step.job);
  if (!*turn.answer) return Fail{turn.answer->error().message};
  if (step.job == UpdateWork::Job::kUp) order.started = turn.view.now.wall;
  return Done{};
}

Next advance(const Examine& /*step*/, Turn& turn) {
  UpdateOrder& order = turn.operation.update;
  if (order.point == 0) return Done{};
  if (was_disturbed(turn) && awaits_containers(turn)) return Wait{};
  if (!turn.answer) return update_work(turn, UpdateWork::Job::kReadLog);
  const auto found = from_json_text<WatchedProject>(turn.answer->value_or(""), "the containers");
  order.log = found ? found->log : "";
  order.migrated = turn.operation.of_host ? !found || has_new_image(*found, order.pulled) ||
                                                !missing_service(*found, order.pulled).empty()
                                          : has_new_pin(turn) || was_disturbed(turn);
  if (!order.migrated) order.rejected.clear();
  return Done{};
}

Next advance(const RestoreBackup& /*step*/, Turn& turn) {
  Operation& operation = turn.operation;
  Memory& memory = turn.memory;
  if (!operation.update.migrated) return Done{};
  if (operation.update.snapshot.empty())
    return Fail{"the new version stays, because its data has no backup"};
  const Operation* restore = restore_of(turn);
  if (restore != nullptr && restore->restore.defined) {
    for (const std::string& note : restore->notes) operation.add_note(note);
    return Done{};
  }
  if (restore != nullptr && turn.view.operations.live(*restore)) return Wait{restore->doing};
  if (turn.answer)
    memory.refused = *turn.answer ? "" : turn.answer->error().message;
  else if (restore != nullptr && !restore->error.empty() && memory.refused.empty())
    memory.refused = restore->error;
  const CopySet* set = operation.update.backup == Backup::kPoint ? copies_of(turn) : nullptr;
  const bool all_up =
      set == nullptr || std::ranges::all_of(set->record.standbys, [&](const auto& one) {
        return turn.view.reaches(one.first);
      });
  const Duration limit = std::max(operation.patience, all_up ? Duration{} : kUndoLapses);
  // The standby that has just returned gets its own time.
  if (all_up && memory.cursor != 0) memory.failing_since = kNever;
  memory.cursor = all_up ? 0 : 1;
  if (!memory.refused.empty() && turn.lasted(memory.failing_since) >= limit)
    return Fail{"the new version stays, because its data could not be restored: " + memory.refused +
                (all_up ? "" : way_back_text(operation.update) + ", once the standby is back")};
  if (memory.asked && turn.since(*memory.asked) < kBetweenTries) return Wait{memory.refused};
  return update_work(turn, UpdateWork::Job::kRestore);
}

Next advance(const StartOld& /*step*/, Turn& turn) {
  if (!turn.operation.update.stopped) return Done{};
  // Docker goes on with a stop whose client has gone, and would end what this has found running.
  if (turn.resumed && turn.operation.update.point == 0 && turn.memory.cursor == 0) {
    if (!std::exchange(turn.answer, std::nullopt)) return update_work(turn, UpdateWork::Job::kStop);
    turn.memory.cursor = 1;
  }
  if (awaits_containers(turn)) return Wait{};
  if (turn.answer && *turn.answer && !(*turn.answer)->empty())
    turn.operation.add_note(**turn.answer);
  return repeat_work(turn, UpdateWork::Job::kGiveBack);
}

}  // namespace kith::op
