#include <utility>

#include "engine/docker/docker_task.h"
#include "io/http.h"

namespace kith {
namespace {

/// Each told step is a record that travels to every node.
constexpr Duration kProgressInterval = std::chrono::seconds(2);

}  // namespace

void DockerHost::prepare_image(PrepareImage command) {
  Task& task = task_of(command.task_id);
  task.phase = Task::Phase::kPulling;
  task.only_image = true;
  task.spec = image_spec(command.spec_json);
  task.start.spec_json = std::move(command.spec_json);
  find_image(task);
}

void DockerHost::find_image(Task& task) {
  task.pinned = image_request_of(task.start.spec_json);
  if (task.pinned && task.pinned->pin.applies_to(platform_)) return obtain_pinned(task);
  find_by_tag(task);
}

void DockerHost::find_by_tag(Task& task) {
  task.pinned.reset();
  if (task.spec.pull_always) return pull(task);
  // A start learns from its next request that the image is missing.
  if (!task.only_image) return wait_for_place(task);
  use_local_tag(task, [this, &task] { pull(task); });
}

void DockerHost::use_local_tag(Task& task, std::function<void()> otherwise) {
  task.call =
      ask("GET", "/images/" + percent_encode(task.spec.image) + "/json", "", patience_.answer,
          [this, &task, otherwise = std::move(otherwise)](const Result<HttpResponse>& answer) {
            if (!answer || answer->status != 200) return otherwise();
            task.image_pulled = true;
            image_present(task);
          });
}

void DockerHost::image_present(Task& task) {
  if (!task.only_image) return wait_for_place(task);
  const std::string id = task.id;
  tasks_.erase(id);
  tell(TaskProgress{id, TaskState::kReady, "prepared", {}, 0, Health::kNone, {}});
}

void DockerHost::image_missing(Task& task) {
  if (!task.pinned) return pull(task);
  task.image_pulled = true;  // it was here a moment ago: one more try
  obtain_pinned(task);
}

void DockerHost::obtain_pinned(Task& task) {
  task.phase = Task::Phase::kPulling;
  task.container.clear();
  start_waiting();
  task.image_wait = images_.obtain(
      *task.pinned,
      [this, &task](const std::string& message, bool at_once) {
        tell_progress(task, message, at_once);
      },
      [this, &task](const Result<std::string>& reference) {
        task.image_wait.reset();
        if (!reference) return failed(task, TaskState::kPreparing, reference.error().message);
        if (!task.only_image)
          use_image(task.spec, reference->empty() ? task.spec.image : *reference);
        if (reference->empty()) return find_by_tag(task);
        image_present(task);
      });
}

void DockerHost::pull(Task& task) {
  task.phase = Task::Phase::kPulling;
  task.container.clear();
  task.fetching = false;
  start_waiting();
  tell_progress(task, "pulling " + task.spec.image, true);
  task.pull = std::make_unique<ImagePull>(
      client_, api_.path_prefix(), task.spec.image, task.spec.registry_auth, patience_.pull_silence,
      [this, &task](const std::string& how_far, bool layer_done) {
        tell_progress(task, "pulling " + task.spec.image + ", " + how_far, layer_done);
      },
      [this, &task](const Status& pulled) {
        task.pull_error = pulled ? "" : pulled.error().message;
        if (!pulled && task.spec.pull_always)
          return use_local_tag(task, [this, &task] { fetch(task); });
        if (!pulled) return fetch(task);
        task.image_pulled = true;
        image_present(task);
      });
}

void DockerHost::tell_progress(Task& task, std::string message, bool at_once) {
  const Instant now = read_now().mono;
  if (!at_once && now < task.progress_told + kProgressInterval) return;
  task.progress_told = now;
  tell_preparing(task, std::move(message));
}

// --- From another host ---------------------------------------------------------------------------

/// No registry gives it. What is named by its digest would not bear that name after a load.
void DockerHost::fetch(Task& task) {
  const std::string& image = task.spec.image;
  if (!images_.engines().peers || image.find('@') != std::string::npos)
    return failed(task, TaskState::kPreparing, std::string(task.pull_error));
  task.fetching = true;
  std::unique_ptr<ImageFetch>& under_way = fetches_[image];
  if (under_way) return;
  under_way = std::make_unique<ImageFetch>(
      loop_, client_, api_.path_prefix(), image, images_.engines().peers(image),
      ImageFetch::Patience{patience_.answer, patience_.pull_silence},
      [this, image](const std::string& peer, uint32_t percent) { fetching(image, peer, percent); },
      [this, image](const Result<std::string>& from) { fetched(image, from); });
}

std::vector<DockerHost::Task*> DockerHost::waiting_for(const std::string& image) {
  std::vector<Task*> out;
  for (const auto& [id, task] : tasks_)
    if (task->phase == Task::Phase::kPulling && task->fetching && task->spec.image == image)
      out.push_back(task.get());
  return out;
}

void DockerHost::fetching(const std::string& image, const std::string& peer, uint32_t percent) {
  for (Task* task : waiting_for(image))
    tell_progress(*task,
                  "fetching " + image + " from node " + peer + ", " + std::to_string(percent) + "%",
                  false);
}

void DockerHost::fetched(const std::string& image, const Result<std::string>& from) {
  const std::unique_ptr<ImageFetch> over = std::move(fetches_[image]);
  fetches_.erase(image);
  for (Task* task : waiting_for(image)) {
    task->fetching = false;
    if (from) {
      task->image_pulled = true;
      image_present(*task);
      continue;
    }
    // That nobody has it says no more than the registry did.
    std::string words = task->pull_error;
    if (from.error().code != ErrorCode::kNotFound) words += "; " + from.error().message;
    failed(*task, TaskState::kPreparing, std::move(words));
  }
}

void DockerHost::fetch_image(const std::string& image, ImagePeer from,
                             ImageFetch::Progress progress, ImageFetch::Done done) {
  if (wanted_.size() >= kMaxWanted)
    return done(fail(ErrorCode::kUnavailable, "too many images are being pulled on this host"));
  const auto at = wanted_.emplace(wanted_.end());
  std::vector<ImagePeer> peers;
  peers.push_back(std::move(from));
  *at = std::make_unique<ImageFetch>(
      loop_, client_, api_.path_prefix(), image, std::move(peers),
      ImageFetch::Patience{patience_.answer, patience_.pull_silence}, std::move(progress),
      [this, at, done = std::move(done)](Result<std::string> outcome) {
        const std::unique_ptr<ImageFetch> over = std::move(*at);
        wanted_.erase(at);
        done(std::move(outcome));
      });
}

}  // namespace kith
