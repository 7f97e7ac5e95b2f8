#include "engine/volume_retention.h"

#include <algorithm>

namespace kith {

std::optional<HostCommand> volume_retention(
    const std::string& name, const ServiceDoc* before,
    const std::map<std::string, std::shared_ptr<const ServiceDoc>>& services,
    const DocStore& docs) {
  const std::string key = service_key(name);
  RemoveVolumes removal;
  if (const auto found = services.find(name); found != services.end()) {
    const ServiceDoc& after = *found->second;
    if (before == nullptr || before->id != after.id) return KeepVolumes{after.id};
    const auto replicas = after.spec.replicas;
    if (after.spec.mode != ServiceMode::kReplicated || replicas == before->spec.replicas) return {};
    if (replicas == 0 || replicas > before->spec.replicas || after.rolled_back)
      return KeepVolumes{after.id};
    removal.first_slot = static_cast<uint32_t>(replicas) + 1;
  } else if (before == nullptr) {
    return {};
  } else if (!docs.removed(key)) {
    return KeepVolumes{before->id};
  }
  if (std::ranges::any_of(docs.conflicts(),
                          [&](const Conflict* one) { return one->lost.key == key; }))
    return KeepVolumes{before->id};

  removal.service_id = before->id;
  const auto spare = [&](const ServiceDoc& service) {
    for (const MountSpec& mount : service.spec.mounts)
      if (mount.type == "volume" && !mount.source.empty()) removal.spared.insert(mount.source);
  };
  spare(*before);
  for (const auto& item : services) spare(*item.second);
  return removal;
}

}  // namespace kith
