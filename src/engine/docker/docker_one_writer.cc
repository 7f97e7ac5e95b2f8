// DockerHost: a stack's task does not start beside a second instance of itself.

#include <algorithm>
#include <utility>

#include "engine/docker/docker_task.h"

namespace kith {
namespace {

constexpr Duration kInstancePoll = std::chrono::seconds(1);

std::string waiting_for_instance(const Instance& other) {
  const std::string command = other.task.empty() ? "`docker stop " + other.name + "` there"
                              : other.stack.empty()
                                  ? "`docker service scale " + other.service + "=0`"
                                  : "`kith stop -p " + other.stack + "`";
  return "waiting for " + (other.task.empty() ? "container " + other.name : other.service) +
         ", a second instance on the same data. Stop that with " + command;
}

}  // namespace

/// Empty if there is none. Docker has created the task's container, and so lists its real command
/// and mounts. If somebody has removed it, the start fails.
std::string DockerHost::find_second_instance(Task& task, std::vector<Instance> all) {
  const auto listed = std::ranges::find(all, task.container, &Instance::id);
  if (listed == all.end()) return {};
  Instance own = *listed;
  for (const auto& [id, other] : tasks_)  // these may have started since Docker made the list
    if (other->phase == Task::Phase::kStarting || other->phase == Task::Phase::kRunning)
      all.push_back(other->instance);
  for (Instance& other : all) {
    if (!other.runs) continue;
    if (const auto known = tasks_.find(other.task); known != tasks_.end())
      follow_renames(own, other, known->second->pid);
    if (duplicates(own, other, task.spec.excluded)) return waiting_for_instance(other);
  }
  own.runs = true;
  task.instance = std::move(own);
  return {};
}

// It waits instead of failing. Failed starts would move it away from the data that the other
// instance is writing, or use up its restart policy.
void DockerHost::await_sole_writer(Task& task) {
  if (!task.spec.sole_writer) return connect(task, 0);
  const auto on_list = [this, &task](const Result<HttpResponse>& answer) {
    if (stop_instead(task)) return;
    if (!answer) return failed(task, TaskState::kPreparing, answer.error().message);
    if (answer->status != 200) return failed(task, TaskState::kPreparing, engine_words(*answer));
    auto all = listed_instances(answer->body);
    if (!all) return failed(task, TaskState::kPreparing, all.error().message);
    const std::string before =
        std::exchange(task.held_by, find_second_instance(task, std::move(*all)));
    if (task.held_by.empty()) return connect(task, 0);
    if (task.held_by != before) tell_preparing(task, task.held_by);
    task.start_poll = std::make_unique<Timer>(loop_, [this, &task] {
      if (task.phase == Task::Phase::kStarting && !stop_instead(task)) await_sole_writer(task);
    });
    task.start_poll->start(kInstancePoll);
    start_waiting();
  };
  task.call = ask("GET", "/containers/json?all=1", "", patience_.list, on_list);
}

}  // namespace kith
