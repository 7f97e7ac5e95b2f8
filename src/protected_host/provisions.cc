#include "protected_host/provisions.h"

#include <algorithm>

#include "base/json.h"
#include "base/shell_word.h"

namespace kith::protected_host {
namespace {

/// Whether two requests name the same storage.
bool is_same_volume(const Json& one, const Json& other) {
  const Json& options = field(one, {"DriverOpts"});
  const Json& others = field(other, {"DriverOpts"});
  return text_at(one, "Driver") == text_at(other, "Driver") &&
         (options == others || (options.empty() && others.empty()));
}

/// Empty if the volume of that name here may be replaced.
std::string volume_obstacle(const Destination& to, const std::string& name) {
  const DockerView::Volume& volume = to.docker.volumes.at(name);
  const Json request = Json::parse(volume.request, nullptr, false);
  const std::string differs =
      "Volume " + name + " has another driver or other options on " + to.name;
  bool earlier =
      to.arriving.contains(text_of(&field(request, {"Labels", "com.docker.compose.project"})));
  for (const auto& [id, seen] : to.docker.containers) {
    if (!seen.mounts.contains({StorageItem::Kind::kVolume, name})) continue;
    if (!to.arriving.contains(seen.project))
      return differs + ", where container " + seen.name + " uses it. Rename one of the two volumes";
    earlier = true;
  }
  if (earlier && holds_no_data(volume)) return {};
  return differs + ". If you do not need its data, run `docker volume rm " + shell_word(name) +
         "` there, after removing any stopped container that uses it";
}

}  // namespace

bool holds_no_data(const DockerView::Volume& volume) {
  return text_at(Json::parse(volume.request, nullptr, false), "Driver") == "local" &&
         (!volume.plain || volume.vacant);
}

Provisions plan_volumes(const Destination& to, const Definition& definition,
                        const std::set<std::string>& excluded) {
  using enum Provision::Action;
  Provisions out;
  for (const auto& [name, request] : definition.volumes) {
    const StorageItem item{StorageItem::Kind::kVolume, name};
    const auto copies_it = [&](const Container& one) { return one.copied.contains(item); };
    if (definition.items.contains(item) || std::ranges::any_of(definition.containers, copies_it))
      continue;
    Provision& plan = out[name] = {kCreate, request};
    const auto existing = to.docker.volumes.find(name);
    if (existing == to.docker.volumes.end()) continue;
    plan.action = kKeep;
    if (excluded.contains(name) ||
        is_same_volume(Json::parse(request, nullptr, false),
                       Json::parse(existing->second.request, nullptr, false)))
      continue;
    plan.obstacle = volume_obstacle(to, name);
    plan.action = plan.obstacle.empty() ? kReplace : kRefuse;
  }
  return out;
}

std::set<std::string> hosts_tags(const DockerView& docker, const std::set<std::string>& projects,
                                 bool at_home) {
  std::set<std::pair<std::string, std::string>> shared;  // tag and image
  for (const auto& [id, seen] : docker.containers)
    if (at_home && projects.contains(seen.project)) shared.emplace(seen.tag, seen.image.id);
  std::set<std::string> out;
  for (const auto& [id, seen] : docker.containers)
    if (seen.recordable() && !seen.tag.empty() && !projects.contains(seen.project) &&
        !shared.contains({seen.tag, seen.image.id}))
      out.insert(seen.tag);
  return out;
}

std::string volume_request(Json description) {
  if (!description.is_object()) return {};
  const Json options = field(description, {"Options"});
  description["DriverOpts"] = options.is_object() ? options : Json::object();
  for (const char* key : {"Options", "Mountpoint", "CreatedAt", "Status", "Scope", "UsageData"})
    description.erase(key);
  return dump(description);
}

}  // namespace kith::protected_host
