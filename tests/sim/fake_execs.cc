// FakeEngine's commands in containers.

#include <algorithm>
#include <csignal>

#include "fake_engine.h"

namespace kith::sim {

bool FakeEngine::container_runs(const std::string& task_id) const {
  const auto at = containers_.find(task_id);
  return at != containers_.end() && at->second.info.status == ContainerStatus::kRunning;
}

size_t FakeEngine::commands_running() const {
  return std::ranges::count_if(execs_, [&](const auto& one) {
    const Exec& exec = one.second;
    return exec.ends && queue_->now() < *exec.ends && container_runs(exec.task_id) &&
           !containers_.at(exec.task_id).fenced;
  });
}

void FakeEngine::create_exec(const CreateExec& command) {
  for (const ContainerInfo* container : running()) {
    if (container->container_id != command.container_id) continue;
    const std::string id = "e" + std::to_string(next_id_++);
    execs_[id] = {container->task_id, command.arguments.back() == "hang", command.run};
    return tell(ExecNews{command.run, ExecNews::What::kCreated, id});
  }
  tell(ExecNews{command.run, ExecNews::What::kNotStarted});
}

void FakeEngine::run_exec(const RunExec& command) {
  Exec& exec = execs_.at(command.exec_id);
  if (!container_runs(exec.task_id)) return tell(ExecNews{command.run, ExecNews::What::kLost});
  if (!exec.ends) {
    exec.ends = exec.hangs ? kNever : queue_->now() + std::chrono::seconds(4);
    if (began) began(containers_.at(exec.task_id).info, true);
  }
  if (command.signal == SIGKILL) exec.ends = std::min(*exec.ends, queue_->now());
  if (queue_->now() >= *exec.ends) return tell(ExecNews{command.run, ExecNews::What::kExited});
  queue_->after(std::chrono::seconds(1), [this, attachment = attachment_, command] {
    if (attachment == attachment_) run_exec(command);
  });
}

/// What `kith guard` does.
void FakeEngine::limit_run(const LimitRun& command) {
  run_limits_[command.run] = command.deadline;
  if (command.deadline == kNever) return;
  const Duration left = std::max<Duration>(when_(command.deadline) - queue_->now(), Duration{});
  queue_->after(left, [this, command] {
    if (run_limits_.at(command.run) != command.deadline) return;
    exit(command.run, 137);
    for (auto& [id, exec] : execs_)
      if (exec.run == command.run && exec.ends) exec.ends = std::min(*exec.ends, queue_->now());
  });
}

}  // namespace kith::sim
