// DockerHost: the steps of a start that give a task the anonymous volumes of its slot.

#include <algorithm>
#include <tuple>

#include "base/json.h"
#include "engine/docker/docker_task.h"

namespace kith {

// Any doubt fails the start: a container created now would run on an empty volume.
void DockerHost::find_volumes(Task& task) {
  const auto on_image = [this, &task](const Result<HttpResponse>& answer) {
    if (stop_instead(task)) return;
    if (!answer) return failed(task, TaskState::kPreparing, answer.error().message);
    if (answer->status == 404 && !task.image_pulled) return image_missing(task);
    if (answer->status / 100 == 3)  // the engine redirects paths with `..` or `//`
      return failed(task, TaskState::kPreparing, "invalid reference format: " + task.spec.image);
    if (answer->status != 200) return failed(task, TaskState::kPreparing, engine_words(*answer));
    const auto image = parse_sorted(answer->body);
    if (!image.is_object())
      return failed(task, TaskState::kPreparing,
                    "the inspection of image " + task.spec.image + " is not JSON");
    tolerate_copy_rounds(task.spec, image);
    task.volumes = needed_volumes(task.owner, task.spec.body, image);
    resolve_volumes(task, 0);
  };
  task.call = ask("GET", "/images/" + percent_encode(task.spec.reference) + "/json", "",
                  patience_.answer, on_image);
}

void DockerHost::resolve_volumes(Task& task, size_t number) {
  if (number == task.volumes.size()) return create(task, false);
  // A copy has the name that it had on its first host, which no link on this one knows.
  AnonymousVolume& volume = task.volumes[number];
  if (const auto listed = task.start.listed_volumes.find(volume.target);
      listed != task.start.listed_volumes.end() && volume.plain) {
    volume.name = listed->second.name;
    return resolve_volumes(task, number + 1);
  }
  task.call = links_.resolve(task.volumes[number].key,
                             [this, &task, number](const Result<std::string>& name) {
                               if (stop_instead(task)) return;
                               if (!name)
                                 return failed(task, TaskState::kPreparing, name.error().message);
                               task.volumes[number].name = *name;
                               resolve_volumes(task, number + 1);
                             });
}

/// Another task of the same slot that may still write to its anonymous volumes.
const DockerHost::Task* DockerHost::volume_writer(const Task& task) const {
  for (const auto& [id, other] : tasks_)
    if (other.get() != &task && other->owner == task.owner && any_exclusive(other->volumes) &&
        other->phase != Task::Phase::kKnown && !other->told_gone)
      return other.get();
  return nullptr;
}

/// Adopted containers of one slot may each have a volume for the same path. The slot keeps that of
/// the running container, or else of the one that ran last: a newer one may be a failed update.
void DockerHost::link_volumes(const Task& task) {
  const auto rank = [](const Task& one) {
    return std::tuple(one.phase == Task::Phase::kRunning || one.pid != 0, one.finished_ms,
                      one.term);
  };
  if (!task.has_run) return;
  for (const AnonymousVolume& volume : task.volumes) {
    const Task* holder = &task;
    const AnonymousVolume* best = &volume;
    for (const auto& [id, other] : tasks_) {
      const auto same = std::ranges::find(other->volumes, volume.key, &AnonymousVolume::key);
      if (same == other->volumes.end() || !other->has_run || rank(*other) <= rank(*holder))
        continue;
      holder = other.get();
      best = &*same;
    }
    links_.set(task.owner, *best);
  }
}

bool DockerHost::release_volumes(const RemoveVolumes& removal) {
  const auto uses = [&](const auto& item) { return item.second->owner.covered_by(removal); };
  return up_ && listed_ && std::ranges::none_of(tasks_, uses) && links_.forget(removal);
}

}  // namespace kith
