#include "protected_host/arrival.h"

#include <algorithm>

#include "base/defects.h"
#include "base/json.h"
#include "failover/storage_groups.h"
#include "protected_host/project_reader.h"
#include "protected_host/translation.h"

namespace kith::protected_host {
namespace {

/// Docker mounts an image when it creates the container, so the mount is empty after a boot.
bool mounts_image(const Container& container) {
  const Json body = Json::parse(container.body, nullptr, false);
  return std::ranges::any_of(field(body, {"HostConfig", "Mounts"}),
                             [](const Json& mount) { return text_at(mount, "Type") == "image"; });
}

/// One from an earlier turn keeps its ID, its log and its writable layer. Only a running container
/// can be marked as stopped, so one that Docker would start against its owner's wish is replaced.
std::string twin_of(const DockerView& docker, const Container& recorded) {
  for (const auto& [id, seen] : docker.containers)
    if ((id == recorded.id || recorded.twins.contains(id)) && seen.name == recorded.name &&
        !seen.active() && seen.restarts == recorded.restarts && docker.has_networks_of(seen) &&
        (recorded.wanted || !seen.resumes) && is_translation(seen, recorded, docker.host) &&
        !mounts_image(seen))
      return id;
  return {};
}

Creation job_for(const UnitOrder& order, const std::string& project, const Container& recorded) {
  Creation job{project, recorded};
  for (const StorageItem& item : recorded.copied) {
    const auto overlaps = [&](const StorageItem& placed) { return overlap(item, placed); };
    if (std::ranges::any_of(order.placed, overlaps) || is_left_out(*order.unit, item)) continue;
    job.error = "this host has no copy of " + item.text();
    if (covers(order.unit->items(), item)) continue;
    // The list is ahead of the last round. The owner has removed this container since, so the
    // rest of the project does not wait for it.
    job.error = item.text() +
                " was deleted after the last copy. Run `docker compose up -d`, also if you then "
                "remove the project";
    job.recorded.wanted = false;
    break;
  }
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

/// A twin goes with a network or a volume that is replaced.
void fit_job(Creation& job, Create& out) {
  bool outdated = false;
  for (const std::string& name : job.recorded.networks) {
    const auto network = out.networks.find(name);
    if (network == out.networks.end()) continue;
    if (job.error.empty()) job.error = network->second.obstacle;
    outdated = outdated || network->second.action != Provision::Action::kKeep;
  }
  for (const auto& [name, volume] : out.volumes)
    outdated = outdated || (volume.removes() &&
                            job.recorded.mounts.contains({StorageItem::Kind::kVolume, name}));
  if (outdated && !job.id.empty()) out.replaced[job.project].insert(std::exchange(job.id, {}));
}

}  // namespace

std::string plan_arrival(const DockerView& docker, const UnitOrder& order,
                         const std::string& project, const Definition& definition, bool served,
                         Create& out) {
  std::set<std::string> earlier;
  for (const auto& [id, seen] : docker.containers) {
    if (!seen.recordable() || seen.project != project) continue;
    if (!served && seen.state != Inspected::State::kCreated)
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
  return {};
}

std::map<std::string, std::string> provide(const DockerView& docker, const UnitOrder& order,
                                           const std::set<std::string>& arriving,
                                           const UnitMemory& memory, Create& out) {
  const std::set<std::string>& served = memory.served.projects;
  Destination to{.docker = docker, .arriving = arriving, .preparation = memory.preparation};
  std::set<std::string> projects = served;
  for (const auto& [name, summary] : order.unit->projects) projects.insert(name);
  // What a removed or renamed project has left here gives way too.
  for (const std::string& name : order.unit->removed)
    if (!arriving.empty() && !order.unit->projects.contains(name) &&
        std::ranges::none_of(docker.containers,
                             [&](const auto& one) { return one.second.project == name; }))
      to.arriving.insert(name);
  std::map<std::string, std::string> stuck;
  for (const auto& [project, definition] : out.definitions) {
    Provisions volumes = plan_volumes(to, definition, order.unit->excluded);
    for (const auto& [name, volume] : volumes)
      if (volume.action == Provision::Action::kRefuse) stuck.emplace(project, volume.obstacle);
    if (!stuck.contains(project)) out.volumes.merge(volumes);
  }
  for (const auto& [project, why] : stuck) {
    out.definitions.erase(project);
    out.replaced.erase(project);
  }
  std::erase_if(out.jobs, [&](const Creation& job) { return stuck.contains(job.project); });
  // The owner has removed it on another host. The project would take it on again by its label.
  for (const auto& [name, volume] : docker.volumes)
    if (const auto owner = out.definitions.find(volume.project);
        owner != out.definitions.end() && arriving.contains(volume.project) &&
        served.contains(volume.project) && !owner->second.volumes.contains(name) &&
        !covers(order.unit->items(), {StorageItem::Kind::kVolume, name}) && holds_no_data(volume) &&
        !defective(Defect::kRemovedVolumeReturns))
      out.volumes.emplace(name, Provision{Provision::Action::kRemove});
  out.networks = plan_networks(to, out.definitions);
  out.hosts_tags = hosts_tags(docker, projects, order.at_home);
  if (!order.at_home) out.hosts_tags.insert(memory.own_tags.begin(), memory.own_tags.end());
  for (Creation& job : out.jobs) {
    if (job.error.empty()) job.error = ignored_setting(job.recorded, docker.host);
    fit_job(job, out);
  }
  replace_dependent_twins(out);
  return stuck;
}

void note_own_tags(const DockerView& docker, const HostUnit& unit, UnitMemory& memory) {
  std::set<std::string> used = std::exchange(memory.own_tags, {});
  for (const auto& [id, seen] : docker.containers)
    if (seen.kind == Inspected::Kind::kCompose && !unit.projects.contains(seen.project) &&
        !memory.served.projects.contains(seen.project))
      used.insert(seen.tag);
  for (const auto& [name, project] : unit.projects)
    for (const UnitImage& image : project.images)
      if (used.contains(image.name)) memory.own_tags.insert(image.name);
}

void plan_repair(const DockerView& docker, const UnitOrder& order, const std::string& project,
                 const Definition& definition, const std::set<std::string>& owed, Create& out) {
  for (const Container& one : definition.containers) {
    const Inspected* seen = docker.find(one.id);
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
      if (item.kind == StorageItem::Kind::kVolume && !docker.volumes.contains(item.name) &&
          job.error.empty())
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
    const Inspected* seen = sight.docker.find(job.id);
    if (seen == nullptr || !job.error.empty()) {
      if (recorded->wanted && trouble.empty())
        trouble = "container " + recorded->name +
                  " cannot be created: " + (job.error.empty() ? "it needs another one" : job.error);
      continue;
    }
    recorded->twins.insert(std::exchange(recorded->id, job.id));
    recorded->twins.erase(job.id);
    recorded->body = seen->body;
    recorded->of_host = seen->of_host;
    if (seen->image.key.empty()) continue;
    const UnitImage before = std::exchange(recorded->image, seen->image);
    if (seen->image.digest.empty() && seen->image.key == before.key)
      recorded->image.digest = before.digest;
  }
  return trouble;
}

void adopt_provisions(const DockerView& docker, const Create& done, bool arrives,
                      Definition& definition) {
  std::set<std::string> networks;
  // In a repair, a network that was there already may be the owner's new one.
  for (const auto& [name, network] : done.networks)
    if (network.creates() || (arrives && network.action == Provision::Action::kKeep))
      networks.insert(name);
  adopt_networks(docker, networks, definition);
  if (arrives) definition.hosts_tags.clear();
  for (const auto& [tag, image] : definition.tags)
    if (done.hosts_tags.contains(tag)) definition.hosts_tags.insert(tag);
}

bool has_recorded_volumes(const DockerView& docker, const HostUnit& unit,
                          const Definition& definition) {
  return std::ranges::all_of(plan_volumes({docker}, definition, unit.excluded),
                             [](const auto& one) { return one.second.obstacle.empty(); });
}

bool has_only_recorded(const DockerView& docker, const std::string& project,
                       const Definition& definition) {
  return std::ranges::none_of(docker.containers, [&](const auto& one) {
    return one.second.recordable() && one.second.project == project &&
           definition.find(one.first) == nullptr;
  });
}

}  // namespace kith::protected_host
