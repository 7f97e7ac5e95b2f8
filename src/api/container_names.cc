#include "api/container_names.h"

#include <algorithm>
#include <string>
#include <tuple>

#include "state/run_options.h"

namespace kith {
namespace {

bool runs(const TaskRecord& task) {
  return task.state == TaskState::kRunning || task.state == TaskState::kStarting;
}

/// The highest is meant. A global service has one task on each host.
auto rank(const TaskRecord& task, const NodeId& self) {
  return std::tuple(runs(task), task.desired == TaskState::kRunning, task.slot.node == self,
                    -int64_t{task.slot.index}, task.term);
}

}  // namespace

bool has_compose_name(const ServiceSpec& spec, const TaskRecord& task, std::string_view name) {
  if (const auto own = spec.labels.find(kContainerNameLabel); own != spec.labels.end())
    return own->second == name;
  const auto stack = spec.labels.find("com.docker.stack.namespace");
  if (stack == spec.labels.end() || !spec.name.starts_with(stack->second + "_")) return false;
  const std::string key = spec.name.substr(stack->second.size() + 1);
  return name == stack->second + "-" + key + "-" + std::to_string(task.slot.index);
}

Answer<const TaskRecord*> find_compose_container(const std::vector<ServiceEntry>& services,
                                                 const std::vector<TaskRecord>& tasks,
                                                 std::string_view name, const NodeId& self) {
  std::vector<const TaskRecord*> found;  // one for each service
  for (const ServiceEntry& service : services) {
    const TaskRecord* best = nullptr;
    for (const TaskRecord& task : tasks)
      if (task.service_id == service.doc.id && !task.container_id.empty() &&
          has_compose_name(service.doc.spec, task, name) &&
          (best == nullptr || rank(*best, self) < rank(task, self)))
        best = &task;
    if (best != nullptr) found.push_back(best);
  }
  if (found.size() <= 1) return found.empty() ? nullptr : found.front();
  const auto here = [&](const TaskRecord* task) { return task->node == self && runs(*task); };
  if (std::ranges::count_if(found, here) == 1) return *std::ranges::find_if(found, here);
  std::string names;
  for (const TaskRecord* task : found)
    names += (names.empty() ? "" : ", ") + task->slot.text() + "." + task->id;
  return refuse(409, "several services have the container name " + std::string(name) +
                         "; use one of " + names);
}

}  // namespace kith
