#include "inplace/arrival.h"

#include <algorithm>

#include "failover/storage_groups.h"
#include "inplace/project_reader.h"

namespace kith::inplace {
namespace {

/// One from an earlier turn keeps its ID, its log and its writable layer.
std::string twin_of(const DockerView& docker, const Container& recorded) {
  for (const auto& [id, seen] : docker.containers)
    if ((id == recorded.id || recorded.twins.contains(id)) && seen.name == recorded.name &&
        !seen.active() && seen.restarts == recorded.restarts && docker.has_networks_of(seen))
      return id;
  return {};
}

Creation job_for(const UnitOrder& order, const std::string& project, const Container& recorded) {
  Creation job{project, recorded};
  for (const StorageItem& item : recorded.copied)
    if (!covers(order.placed, item) && !is_left_out(*order.unit, item))
      job.error = "this host has no copy of " + item.text();
  return job;
}

/// A twin names its partners by their IDs, so it is replaced along with any of them.
void replace_dependent_twins(Create& out) {
  for (bool found = true; std::exchange(found, false);)
    for (Creation& job : out.jobs) {
      const auto is_new = [&](const Creation& other) {
        return other.id.empty() && job.recorded.partners.contains(other.recorded.name);
      };
      if (job.id.empty() || std::ranges::none_of(out.jobs, is_new)) continue;
      out.replaced[job.project].insert(std::exchange(job.id, {}));
      found = true;
    }
}

}  // namespace

std::string plan_arrival(const DockerView& docker, const UnitOrder& order,
                         const std::string& project, const Definition& definition, bool served,
                         Create& out) {
  std::set<std::string> earlier;
  for (const auto& [id, seen] : docker.containers) {
    if (!seen.recordable() || seen.project != project) continue;
    if (!served && seen.state != Observed::State::kCreated)
      return "this host has its own project of that name";
    if (seen.active())
      return "container " + seen.name + " runs here, and is from before the last move. Stop it";
    earlier.insert(id);
  }
  for (const Container& one : definition.containers) {
    Creation& job = out.jobs.emplace_back(job_for(order, project, one));
    if (job.error.empty()) earlier.erase(job.id = twin_of(docker, one));
  }
  // None of them may be left when the gate opens: it could be an old image.
  if (!earlier.empty()) out.replaced[project] = std::move(earlier);
  out.definitions[project] = definition;
  replace_dependent_twins(out);
  return {};
}

void plan_repair(const DockerView& docker, const UnitOrder& order, const std::string& project,
                 const Definition& definition, const std::set<std::string>& owed, Create& out) {
  for (const Container& one : definition.containers) {
    const Observed* seen = docker.find(one.id);
    const auto takes_its_place = [&](const auto& other) {
      return other.second.recordable() && other.second.project == project &&
             other.second.replica == one.replica;
    };
    if (!owed.contains(one.id) ||
        (seen == nullptr ? std::ranges::any_of(docker.containers, takes_its_place)
                         : seen->active() || docker.has_networks_of(*seen)))
      continue;
    Creation& job = out.jobs.emplace_back(job_for(order, project, one));
    // Docker would make an empty one.
    for (const StorageItem& item : one.copied)
      if (item.kind == StorageItem::Kind::kVolume && !docker.volumes.contains(item.name))
        job.error = item.text() + " was removed. Put it back, or create a new one";
    out.definitions[project] = definition;
    if (seen != nullptr) out.replaced[project].insert(one.id);
  }
}

std::string adopt_created(const Sight& sight, const std::string& project, Definition& definition) {
  std::string trouble;
  for (const Creation& job : sight.created) {
    const auto recorded = std::ranges::find(definition.containers, job.recorded.id, &Container::id);
    if (job.project != project || recorded == definition.containers.end()) continue;
    const Observed* seen = sight.docker.find(job.id);
    if (seen == nullptr || !job.error.empty()) {
      if (recorded->wanted && trouble.empty())
        trouble = "container " + recorded->name +
                  " cannot be created: " + (job.error.empty() ? "it needs another one" : job.error);
      continue;
    }
    recorded->twins.insert(std::exchange(recorded->id, job.id));
    recorded->twins.erase(job.id);
    recorded->body = seen->body;
    if (!seen->image.key.empty()) recorded->image = seen->image;
  }
  return trouble;
}

bool has_only_recorded(const DockerView& docker, const std::string& project,
                       const Definition& definition) {
  return std::ranges::none_of(docker.containers, [&](const auto& one) {
    return one.second.recordable() && one.second.project == project &&
           definition.find(one.first) == nullptr;
  });
}

}  // namespace kith::inplace
