#include "engine/docker/instances.h"

#include <algorithm>
#include <set>

#include "base/bytes.h"
#include "base/json.h"
#include "engine/docker/container_spec.h"
#include "engine/docker/path_survey.h"
#include "state/host_paths.h"
#include "state/image_pin.h"
#include "state/protection.h"

namespace kith {
namespace {

Instance instance_of(const Json& container) {
  const auto label = [&](std::string_view key) { return text(at(at(container, "Labels"), key)); };
  const std::string state = text(at(container, "State"));
  Instance out{.id = text(at(container, "Id")),
               .runs = state == "running" || state == "paused" || state == "restarting",
               .task = label(kTaskLabel),
               .image_id = text(at(container, "ImageID")),
               .command = text(at(container, "Command"))};
  for (const Json& name : at(container, "Names"))
    if (text(name).rfind('/') == 0) out.name = text(name).substr(1);  // the others are links
  if (!out.task.empty()) {
    out.stack = label(kStackNameLabel);
    out.service = label(kServiceLabel);
  } else if (label("com.docker.compose.oneoff") == "False") {
    out.service = compose_service_name(label("com.docker.compose.project"),
                                       label("com.docker.compose.service"));
  }
  const std::string image =
      label(kImageNameLabel).empty() ? text(at(container, "Image")) : label(kImageNameLabel);
  out.repository = image.starts_with("sha256:") ? image : ImageName::parse(image).repository;
  for (const Json& mount : at(container, "Mounts")) {
    const std::string source = text(at(mount, "Type")) == "bind"
                                   ? clean_path(text(at(mount, "Source")))
                                   : text(at(mount, "Name"));
    if (at(mount, "RW") == true && !source.empty() &&
        Coverage{}.role_of(source, true) == MountRole::kData)
      out.writes[text(at(mount, "Destination"))] = source;
  }
  return out;
}

/// Without anonymous volumes, of which each instance gets its own.
std::set<std::string> named_sources(const Instance& instance) {
  constexpr size_t kGeneratedLength = 64;
  std::set<std::string> out;
  for (const auto& [target, source] : instance.writes)
    if (!source.starts_with("kith-volume-") &&
        (source.size() != kGeneratedLength || !from_hex(source)))
      out.insert(source);
  return out;
}

bool same_program(const Instance& a, const Instance& b) {
  return a.command == b.command && (a.image_id == b.image_id || a.repository == b.repository);
}

}  // namespace

std::string compose_service_name(const std::string& project, const std::string& key) {
  std::string name = project + "_" + key;
  std::ranges::replace(name, '.', '-');
  return name;
}

Result<std::vector<Instance>> listed_instances(const std::string& body) {
  const Json all = parse_sorted(body);
  if (!all.is_array()) return fail("Docker's list of containers is not a JSON list");
  std::vector<Instance> out;
  for (const Json& container : all) out.push_back(instance_of(container));
  return out;
}

bool duplicates(const Instance& task, const Instance& other,
                const std::vector<std::string>& excluded) {
  if (task.stack.empty() || other.stack == task.stack) return false;
  const Coverage coverage{.excluded = excluded};
  const auto is_data = [&](const std::string& source) {
    return coverage.role_of(source, true) == MountRole::kData;
  };
  const std::set<std::string> ours = named_sources(task);
  const std::set<std::string> theirs = named_sources(other);
  const bool has_all = std::ranges::all_of(
      ours, [&](const std::string& source) { return !is_data(source) || theirs.contains(source); });
  // An unrelated project of the same name may share a media folder.
  const bool same = other.service == task.service ? same_program(task, other) || has_all
                                                  : same_program(task, other) && ours == theirs;
  for (const auto& [target, source] : task.writes)
    for (const auto& written : other.writes)
      if (written.second == source && is_data(source) &&
          (same || (other.service == task.service && !source.starts_with('/'))))
        return true;
  return false;
}

void follow_renames(const Instance& task, Instance& other, uint32_t pid) {
  if (other.stack == task.stack || !same_program(task, other)) return;
  for (auto& [target, source] : other.writes)
    if (const auto own = task.writes.find(target);
        own != task.writes.end() && own->second != source && has_mounted(pid, own->second, target))
      source = own->second;
}

}  // namespace kith
