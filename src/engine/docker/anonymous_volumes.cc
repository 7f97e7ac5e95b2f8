#include "engine/docker/anonymous_volumes.h"

#include <algorithm>
#include <filesystem>
#include <set>

#include "base/json.h"
#include "engine/docker/container_spec.h"

namespace kith {
namespace {

constexpr std::string_view kNamePrefix = "kith-volume-";
/// From Docker 23, `docker volume prune` removes only volumes with this label.
constexpr std::string_view kDockerAnonymousLabel = "com.docker.volume.anonymous";

/// The path as the engine compares it. Empty if a volume cannot be mounted there by name.
std::string mount_path(const std::string& path) {
  std::string clean = std::filesystem::path(path).lexically_normal().string();
  while (clean.ends_with('/')) clean.pop_back();
  return clean.starts_with('/') ? clean : "";
}

std::string target_of(const Json& mount) {
  return mount_path(text(at(mount, "Target")));
}

/// Of an entry of HostConfig.Mounts, before or after `with_volumes`.
bool is_anonymous(const Json& mount) {
  return text(at(mount, "Type")) == "volume" &&
         (text(at(mount, "Source")).empty() ||
          at(at(mount, "VolumeOptions"), "Labels").contains(kVolumeTargetLabel));
}

bool is_engine_generated(const std::string& name) {
  constexpr size_t kLength = 64;
  return name.size() == kLength && from_hex(name).has_value();
}

/// `mount` is null for a VOLUME of the image. `config` holds the container's labels.
AnonymousVolume volume_for(const VolumeOwner& owner, const std::string& target, const Json& mount,
                           const Json& config) {
  const std::string slot = std::to_string(owner.slot);
  Json identity = Json::array({owner.service_id, slot, target});
  const Json& driver = at(at(mount, "VolumeOptions"), "DriverConfig");
  const Json& options = at(driver, "Options");
  // The engine ignores the options given for an existing volume, so new options need a new one.
  if (!options.empty()) identity.push_back(options);
  // A plugin's names may be shared between hosts.
  const std::string plugin = text(at(driver, "Name"));
  const bool local = plugin.empty() || plugin == "local";
  if (!local) {
    identity.push_back(plugin);
    identity.push_back(at(at(config, "Labels"), "com.docker.swarm.node.id"));
  }
  AnonymousVolume out;
  out.target = target;
  out.key = std::string(kNamePrefix) + owner.service + "." + slot + "." +
            docker_id_from(as_bytes(dump(identity)));
  out.name = out.key;
  out.exclusive = !options.contains("device") || text(at(options, "type")) == "tmpfs";
  out.plain = options.empty() && local;
  return out;
}

}  // namespace

Json volume_labels(const VolumeOwner& owner, const std::string& target) {
  return {{kServiceLabel, owner.service},
          {kServiceIdLabel, owner.service_id},
          {kVolumeSlotLabel, std::to_string(owner.slot)},
          {kVolumeTargetLabel, target}};
}

std::vector<AnonymousVolume> needed_volumes(const VolumeOwner& owner, const std::string& body,
                                            const Json& image) {
  const Json config = parse_sorted(body);
  const Json& host = at(config, "HostConfig");
  std::vector<AnonymousVolume> out;
  std::set<std::string> taken = {""};
  for (const Json& entry : at(host, "Binds")) {
    const std::string bind = text(entry);  // source:target:options
    const size_t from = bind.find(':') + 1;
    taken.insert(mount_path(bind.substr(from, bind.find(':', from) - from)));
  }
  for (const Json& mount : at(host, "Mounts"))
    if (taken.insert(target_of(mount)).second && is_anonymous(mount) &&
        text(at(mount, "Source")).empty())
      out.push_back(volume_for(owner, target_of(mount), mount, config));
  for (const auto& declared : at(at(image, "Config"), "Volumes").items())
    if (const std::string target = mount_path(declared.key()); taken.insert(target).second)
      out.push_back(volume_for(owner, target, nullptr, config));
  return out;
}

std::string with_volumes(const VolumeOwner& owner, const std::string& body,
                         const std::vector<AnonymousVolume>& volumes) {
  if (volumes.empty()) return body;
  Json config = parse_sorted(body);
  Json& mounts = config["HostConfig"]["Mounts"];
  for (const AnonymousVolume& volume : volumes) {
    const auto given = std::find_if(mounts.begin(), mounts.end(), [&](const Json& one) {
      return target_of(one) == volume.target;
    });
    Json& mount = given != mounts.end() ? *given : mounts.emplace_back(Json::object());
    Json labels = volume_labels(owner, volume.target);
    labels[kDockerAnonymousLabel] = "";
    labels[kVolumeLinkLabel] = nullptr;  // a merge patch removes it: the spec may not set it
    mount.merge_patch({{"Type", "volume"},
                       {"Source", volume.name},
                       {"Target", volume.target},
                       {"VolumeOptions", {{"Labels", labels}}}});
  }
  return dump(config);
}

std::vector<AnonymousVolume> mounted_volumes(const VolumeOwner& owner, const Json& container) {
  std::vector<AnonymousVolume> out;
  const Json& requests = at(at(container, "HostConfig"), "Mounts");
  for (const Json& mounted : at(container, "Mounts")) {
    const std::string name = text(at(mounted, "Name"));
    const std::string target = mount_path(text(at(mounted, "Destination")));
    if (target.empty() || (!name.starts_with(kNamePrefix) && !is_engine_generated(name))) continue;
    Json request;
    for (const Json& one : requests)
      if (target_of(one) == target) request = one;
    if (!request.is_null() && !is_anonymous(request)) continue;
    AnonymousVolume& volume =
        out.emplace_back(volume_for(owner, target, request, at(container, "Config")));
    volume.name = name;
    if (name.starts_with(kNamePrefix)) volume.key = name;
  }
  return out;
}

}  // namespace kith
