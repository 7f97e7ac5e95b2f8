// DockerHost: what may not outlive a deadline: tasks under a lease, and scheduled runs.

#include <algorithm>

#include "engine/docker/docker_task.h"

namespace kith {
namespace {

/// Where the container sees its gate.
constexpr std::string_view kGatePath = "/run/kith-lease";

/// `docker restart` has begun to start the container within this time after its end.
constexpr Duration kRestartGap = std::chrono::milliseconds(700);

/// The task of a run may have a lease too, under its own ID.
std::string guarded_run(const std::string& run) {
  return "run." + run;
}

}  // namespace

bool DockerHost::leased(const Task& task) const {
  return task.start.run_until != kNever ||
         (guard_ != nullptr && guard_->guarded().contains(task.id));
}

/// One file more. An engine that was asked to start the container, and does so only when the lease
/// is another's, does not find it.
void DockerHost::add_gate(StartTask& start) const {
  if (start.run_until == kNever) return;
  start.files.push_back({std::string(kGatePath), 0, 0, 0444, {}});
  if (guard_ == nullptr)
    start.fault = "the fencing watchdog for its lease does not run on this host";
}

void DockerHost::start_guarded(Task& task) {
  const Guarded one{task.id, task.container,       task.gate,
                    0,       task.start.run_until, task.start.freezes};
  guard_->watch(one, [this, id = task.id](const Status& guarded) {
    const auto at = tasks_.find(id);
    if (at == tasks_.end() || at->second->phase != Task::Phase::kStarting) return;
    if (stop_instead(*at->second)) return;
    if (!guarded) return failed(*at->second, TaskState::kStarting, guarded.error().message);
    start_container(*at->second);
  });
}

void DockerHost::keep(const KeepTask& command) {
  if (guard_ == nullptr) return;
  const auto at = tasks_.find(command.task_id);
  if (at != tasks_.end()) {
    at->second->start.run_until = std::max(command.run_until, Instant{});
    at->second->start.freezes = command.freezes;
  }
  if (command.run_until == Instant::min()) return guard_->end(command.task_id);
  if (command.run_until == kNever) return guard_->release(command.task_id);
  if (at == tasks_.end() || at->second->phase != Task::Phase::kRunning ||
      guard_->guarded().contains(command.task_id))
    return guard_->renew(command.task_id, command.run_until, command.freezes);
  // It has started without a lease, so it has no gate and is never frozen.
  const Task& task = *at->second;
  const Guarded one{task.id, task.container, kNoGate, task.pid, command.run_until};
  guard_->watch(one, [one](const Status& guarded) {
    if (!guarded) (void)end_without_engine(one);
  });
}

/// The end of a task takes its gate away, which would fail the second half of `docker restart`. The
/// engine answers an inspection only once a start that is under way has ended.
void DockerHost::await_restart(Task& task, int32_t exit_code) {
  const auto inspected = [this, &task, exit_code](const Result<HttpResponse>& answer) {
    if (task.phase != Task::Phase::kRunning) return;
    const auto info = container_info(answer ? answer->body : std::string());
    if (!info || info->status != ContainerStatus::kRunning) return on_end_of(task, exit_code);
    guard_->found(task.id, info->pid);
    task.signalled = false;
    task.health.reset();
    if (info->health == Health::kStarting) check_early(task, EarlyCheck::kPause);
    list();
  };
  task.early_check.reset();
  task.restart = std::make_unique<Timer>(loop_, [this, &task, inspected] {
    if (task.phase == Task::Phase::kRunning)
      task.call =
          ask("GET", "/containers/" + task.container + "/json", "", patience_.inspect, inspected);
  });
  task.restart->start(kRestartGap);
}

/// Without an engine to say so.
bool DockerHost::shut(Task& task) {
  files_.remove(task.id);
  return unguard(task.id);
}

/// Whatever the engine says or does: it does not run, and cannot start any more. False: something
/// of it runs yet, and is being ended. Once its end is told, another host may start the next copy.
bool DockerHost::unguard(const std::string& id) {
  if (guard_ == nullptr) return true;
  const auto at = guard_->guarded().find(id);
  if (at == guard_->guarded().end()) return true;
  if (!end_without_engine(at->second)) return false;
  files_.remove(id);
  guard_->drop(id);
  return true;
}

/// Beyond its exit code; empty: nothing is known.
std::string DockerHost::why_ended(const Task& task) const {
  constexpr int32_t kExitKilled = 137;
  if (guard_ == nullptr || task.exit_code != kExitKilled || !leased(task)) return {};
  return guard_->fault();
}

/// Into the inventory: until when each may run, as the guard knows it. What is not there any more
/// needs none. False: one that the engine says is over is not.
bool DockerHost::tell_deadlines(std::vector<ContainerInfo>& containers) {
  if (guard_ == nullptr) return true;
  std::vector<std::string> over;
  for (const auto& [id, one] : guard_->guarded()) {
    if (one.container == kGroup || one.run) continue;
    const auto at = std::find_if(containers.begin(), containers.end(),
                                 [&](const ContainerInfo& c) { return c.task_id == one.task; });
    const bool runs = at != containers.end() && at->status != ContainerStatus::kExited;
    if (runs) at->freezes = one.freezes;
    if (runs)
      at->run_until = one.deadline;
    else if (!tasks_.contains(id) || tasks_.at(id)->phase == Task::Phase::kKnown)
      over.push_back(id);
  }
  bool ended = true;
  for (const std::string& id : over) ended = unguard(id) && ended;
  for (const ContainerInfo& container : containers)
    if (container.run_until != kNever && container.pid != 0)
      guard_->found(container.task_id, container.pid);
  return ended;
}

void DockerHost::limit(const LimitRun& command) {
  if (guard_ == nullptr) return;
  if (command.deadline == kNever) {
    run_limits_.erase(command.run);
    return guard_->drop(guarded_run(command.run));
  }
  run_limits_[command.run] = command.deadline;
  if (const auto at = tasks_.find(command.run);
      at != tasks_.end() && at->second->phase == Task::Phase::kRunning)
    guard_run(command.run, at->second->container, 0);
}

/// A run does not wait for the watchdog: without one, the agent still stops it.
void DockerHost::guard_run(const std::string& run, const std::string& container, uint32_t pid) {
  const auto deadline = run_limits_.extract(run);
  if (!deadline) return;
  guard_->watch({guarded_run(run), container, kNoGate, pid, deadline.mapped(), false, true},
                [](const Status&) {});
}

}  // namespace kith
