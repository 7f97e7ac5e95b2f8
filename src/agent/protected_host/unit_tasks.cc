#include "agent/protected_host/unit_tasks.h"

#include <unistd.h>

#include <filesystem>
#include <sstream>

#include "copier/tree/files.h"
#include "engine/guard/group.h"
#include "protected_host/docker/marks.h"

namespace kith {
namespace {

using UnitPhase = UnitTasks::Task::Phase;

constexpr Duration kUnitWatch = std::chrono::milliseconds(500);
constexpr Duration kUntilKilled = std::chrono::milliseconds(20);

std::shared_ptr<const HostUnit> unit_in_spec(const std::string& spec_json) {
  if (spec_json.find(kInPlaceLabel) == std::string::npos) return nullptr;
  return parse_service_spec(spec_json).value_or(ServiceSpec{}).unit;
}

}  // namespace

UnitTasks::UnitTasks(Loop& loop, GuardLink& guard, Tell tell, std::function<void()> changed)
    : loop_(loop),
      guard_(guard),
      tell_(std::move(tell)),
      changed_(std::move(changed)),
      watch_(loop, [this] { watch(); }) {
  for (const std::string& unit : protected_host::marks_in(kInPlaceRun)) {
    std::istringstream words(copier::read_file(UnitFiles(unit).task).value_or(""));
    ContainerInfo info;
    if (!(words >> info.task_id >> info.service_id >> info.generation >> info.term >>
          info.created.ms))
      continue;
    info.slot = {HostUnit{unit}.service(), 1, {}};
    info.started = info.created;
    info.status = ContainerStatus::kRunning;
    if (const auto guarded = guard_.guarded().find(info.task_id);
        guarded != guard_.guarded().end()) {
      info.run_until = guarded->second.deadline;
      info.freezes = guarded->second.freezes;
    }
    tasks_[unit] = {std::move(info), UnitPhase::kServing, true};
    watch_.start({});
  }
}

void UnitTasks::tell(HostEvent event) {
  loop_.post([this, alive = std::weak_ptr(alive_), told = std::move(event)] {
    if (!alive.expired()) tell_(told);
  });
}

std::string UnitTasks::unit_of(const std::string& task_id) const {
  for (const auto& [unit, task] : tasks_)
    if (task.info.task_id == task_id) return unit;
  return {};
}

Guarded UnitTasks::group_of(const std::string& unit) const {
  const ContainerInfo& info = tasks_.at(unit).info;
  return {info.task_id,   std::string(kGroup), UnitFiles(unit).permit, 0,
          info.run_until, info.freezes};
}

bool UnitTasks::run(const HostCommand& command) {
  if (const auto* start = std::get_if<StartTask>(&command)) {
    const auto unit = unit_in_spec(start->spec_json);
    if (unit) begin(unit->name, *start);
    return unit != nullptr;
  }
  if (const auto* image = std::get_if<PrepareImage>(&command)) {
    if (!unit_in_spec(image->spec_json)) return false;
    tell(TaskProgress{image->task_id, TaskState::kReady, {}, {}, 0, {}, {}});
    return true;
  }
  const auto* kept = std::get_if<KeepTask>(&command);
  const auto* stop = std::get_if<StopTask>(&command);
  const auto* removal = std::get_if<RemoveTask>(&command);
  const std::string unit = unit_of(kept      ? kept->task_id
                                   : stop    ? stop->task_id
                                   : removal ? removal->task_id
                                             : "");
  if (unit.empty()) return false;
  if (kept != nullptr)
    keep(unit, *kept);
  else
    tasks_.at(unit).phase = std::max(tasks_.at(unit).phase, UnitPhase::kStopping);
  return true;
}

void UnitTasks::begin(const std::string& unit, const StartTask& start) {
  if (!start.fault.empty() || tasks_.contains(unit))
    return tell(
        TaskFailed{start.task_id, TaskState::kStarting,
                   start.fault.empty() ? "its containers are still stopping" : start.fault});
  ContainerInfo& info = tasks_[unit].info;
  info.task_id = start.task_id;
  info.slot = start.slot;
  info.service_id = start.service_id;
  info.generation = start.generation;
  info.term = start.term;
  info.created = info.started = read_now().wall;
  info.run_until = start.run_until;
  info.freezes = start.freezes;
  watch_.start(kUnitWatch);
}

void UnitTasks::keep(const std::string& unit, const KeepTask& command) {
  Task& task = tasks_.at(unit);
  if (command.run_until == Instant::min()) {
    guard_.end(command.task_id);
    task.phase = UnitPhase::kEnding;
    return watch_.start({});
  }
  const bool had_lease = std::exchange(task.info.run_until, command.run_until) != kNever;
  task.info.freezes = command.freezes;
  if (command.run_until == kNever) return guard_.release(command.task_id);
  if (had_lease) return guard_.renew(command.task_id, command.run_until, command.freezes);
  guard_.watch(group_of(unit), [this, unit, id = command.task_id](const Status& watched) {
    if (watched || unit_of(id) != unit) return;
    tasks_.at(unit).phase = UnitPhase::kEnding;
    watch_.start({});
  });
}

void UnitTasks::carried_out(const std::string& unit, const protected_host::UnitOrder& order,
                            const Status& done) {
  using enum protected_host::UnitOrder::Goal;
  if (unit_of(order.task) != unit) return;
  Task& task = tasks_.at(unit);
  if (order.goal == kPrepare && task.phase == UnitPhase::kPreparing) {
    if (done) return open(unit, !order.first);
    forget(unit, TaskFailed{order.task, TaskState::kStarting, done.error().message});
  } else if (order.goal == kServe && task.phase == UnitPhase::kServing && done) {
    announce(task);
  } else if (order.goal == kStop) {
    tell(TaskKilled{order.task});
    task.phase = UnitPhase::kEnding;
    watch_.start({});
  }
}

/// The permit begins shut, so that nothing passes before the watchdog has the deadline.
void UnitTasks::open(const std::string& unit, bool announces) {
  Task& task = tasks_.at(unit);
  task.phase = UnitPhase::kOpening;
  const ContainerInfo& info = task.info;
  const UnitFiles files(unit);
  std::error_code shows_below;
  std::filesystem::remove_all(files.live, shows_below);
  for (const std::string& folder : {files.live, files.fresh})
    std::filesystem::create_directories(folder, shows_below);
  std::ostringstream words;
  words << info.task_id << ' ' << info.service_id << ' ' << info.generation << ' ' << info.term
        << ' ' << info.created.ms;
  Status written = copier::replace_file(files.task, words.str());
  if (written) written = copier::replace_file(files.permit + kShutSuffix, "");
  const auto guarded = [this, unit, announces, id = info.task_id](const Status& watched) {
    if (unit_of(id) != unit || tasks_.at(unit).phase != UnitPhase::kOpening) return;
    if (!watched) {
      (void)end_group(group_of(unit));
      return forget(unit, TaskFailed{id, TaskState::kStarting, watched.error().message});
    }
    Task& opened = tasks_.at(unit);
    if (read_now().mono < opened.info.run_until) (void)thaw_group(group_of(unit));
    opened.phase = UnitPhase::kServing;
    if (announces) announce(opened);
    changed_();
  };
  if (!written || info.run_until == kNever) return guarded(written);
  guard_.watch(group_of(unit), guarded);
}

void UnitTasks::announce(Task& task) {
  task.info.status = ContainerStatus::kRunning;
  if (!std::exchange(task.announced, true))
    tell(TaskProgress{task.info.task_id, TaskState::kRunning, "started", {}, 0, {}, {}});
}

void UnitTasks::release(const std::string& unit) {
  if (tasks_.contains(unit)) forget(unit, TaskGone{tasks_.at(unit).info.task_id});
}

void UnitTasks::forget(const std::string& unit, HostEvent last) {
  (void)unlink(UnitFiles(unit).task.c_str());
  guard_.drop(tasks_.at(unit).info.task_id);
  tasks_.erase(unit);
  if (down_) {
    last = *down_;
    amend(last);
  }
  tell(std::move(last));
}

void UnitTasks::amend(HostEvent& event) {
  if (std::holds_alternative<EngineUp>(event)) down_.reset();
  auto* down = std::get_if<EngineDown>(&event);
  auto* inventory = std::get_if<Inventory>(&event);
  if (down != nullptr) down_ = *down;
  for (const auto& [unit, task] : tasks_) {
    if (down != nullptr) down->running.push_back(task.info.task_id);
    if (inventory != nullptr) inventory->containers.push_back(task.info);
  }
}

void UnitTasks::watch() {
  std::vector<std::string> ending;
  for (auto& [unit, task] : tasks_) {
    const UnitFiles files(unit);
    // The watchdog may be renaming it.
    const bool permitted = protected_host::is_there(files.permit) ||
                           protected_host::is_there(files.permit + kShutSuffix) ||
                           protected_host::is_there(files.permit);
    // Docker stops containers when it shuts down. The next task starts them all.
    if (down_ && !group_runs(group_of(unit))) task.phase = UnitPhase::kEnding;
    if (task.phase == UnitPhase::kServing && !permitted) task.phase = UnitPhase::kEnding;
    if (task.phase == UnitPhase::kEnding) ending.push_back(unit);
    // A start that has failed causes no event.
    if (task.phase == UnitPhase::kServing && protected_host::is_there(files.permit) &&
        (copier::has_entries(files.fresh) || copier::has_entries(files.refused)))
      changed_();
  }
  for (const std::string& unit : ending)
    if (end_group(group_of(unit))) release(unit);
  if (!tasks_.empty()) watch_.start(ending.empty() ? kUnitWatch : kUntilKilled);
}

}  // namespace kith
