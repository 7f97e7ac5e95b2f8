// DockerHost: the container of `kith run`, which its client starts. See kOneOffLabel.

#include "engine/docker/docker_task.h"
#include "io/http.h"

namespace kith {
namespace {

constexpr Duration kClientPoll = std::chrono::milliseconds(100);
constexpr int32_t kExitNeverStarted = 125;  // as of `docker run`

}  // namespace

// Without a client it ends as if it had exited, because a failed start would be tried again.
void DockerHost::await_client(Task& task, Instant deadline) {
  const auto inspected = [this, &task, deadline](const Result<HttpResponse>& answer) {
    if (stop_instead(task)) return;
    if (!answer) return failed(task, TaskState::kStarting, answer.error().message);
    if (answer->status != 200) return failed(task, TaskState::kStarting, engine_words(*answer));
    const auto info = container_info(answer->body);
    if (info && info->status != ContainerStatus::kCreated) return started(task, answer->body);
    if (read_now().mono >= deadline) {
      task.phase = Task::Phase::kRunning;
      on_end_of(task, kExitNeverStarted);
      return start_waiting();
    }
    task.start_poll = std::make_unique<Timer>(loop_, [this, &task, deadline] {
      if (task.phase == Task::Phase::kStarting) await_client(task, deadline);
    });
    task.start_poll->start(kClientPoll);
  };
  task.call = ask("GET", "/containers/" + percent_encode(task.container) + "/json", "",
                  patience_.start, inspected);
}

}  // namespace kith
