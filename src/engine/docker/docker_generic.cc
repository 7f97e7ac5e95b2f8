// DockerHost: generic resources, each of which one task holds at a time.

#include <utility>

#include "engine/docker/docker_task.h"

namespace kith {
namespace {

constexpr Duration kRestockInterval = std::chrono::milliseconds(100);

Result<GenericCounts> wanted_by(const StartTask& start) {
  // Most ask for none, and are not read for it.
  if (start.spec_json.find("GenericResources") == std::string::npos) return GenericCounts{};
  const auto spec = parse_service_spec(start.spec_json);
  if (!spec) return fail(spec.error());
  return spec->reservations.generic;
}

}  // namespace

/// Prepares the task once it has what it asks for. Placement does not count who was told to stop,
/// so that one may still hold it: its end is waited for.
void DockerHost::supply(Task& task) {
  if (const Task* writer = volume_writer(task)) {
    std::string why = "its anonymous volume is still in use by task " + writer->id;
    if (read_now().mono >= task.supplied_by + writer->grace) return refuse(task, std::move(why));
    return await_supply(task, std::move(why));
  }
  const auto wanted = wanted_by(task.start);
  if (!wanted) return refuse(task, wanted.error().message);
  GenericStock stock{generic_, {}};
  auto given = hand_out(*wanted, stock);
  if (!given) return refuse(task, given.error().message, true);  // whoever ends
  for (const auto& [id, other] : tasks_)
    stock.held.insert(stock.held.end(), other->generic.begin(), other->generic.end());
  given = hand_out(*wanted, stock);
  if (given) {
    task.generic = std::move(*given);
    return prepare(task);
  }
  if (read_now().mono >= task.supplied_by) return refuse(task, given.error().message, true);
  await_supply(task, given.error().message);
}

void DockerHost::await_supply(Task& task, std::string message) {
  if (task.phase != Task::Phase::kWaiting) tell_preparing(task, std::move(message));
  task.phase = Task::Phase::kWaiting;
  short_.push_back(task.id);
  restock_.start(kRestockInterval);
}

void DockerHost::restock() {
  for (const std::string& id : std::exchange(short_, {}))
    if (const auto at = tasks_.find(id);
        at != tasks_.end() && at->second->phase == Task::Phase::kWaiting)
      supply(*at->second);
}

}  // namespace kith
