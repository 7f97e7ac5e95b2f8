#pragma once

// Anonymous volumes: an image's VOLUME paths, and volume mounts without a source.
//
// They belong to a slot, not to a task. kith derives each volume's name from the service id, the
// slot and the path, so the slot's next task on this host finds it without any stored state.
// Existing volumes depend on these names and labels: they must never change.

#include <string>
#include <string_view>
#include <vector>

#include "base/json_fwd.h"
#include "engine/host.h"

namespace kith {

// Labels of a volume. It also has kServiceLabel and kServiceIdLabel.
constexpr std::string_view kVolumeSlotLabel = "io.kith.volume.slot";
constexpr std::string_view kVolumeTargetLabel = "io.kith.volume.target";
constexpr std::string_view kVolumeLinkLabel = "io.kith.volume.link";  ///< see VolumeLinks

struct VolumeOwner {
  std::string service;
  std::string service_id;
  uint32_t slot = 0;  ///< 0 for a global service, so that a host with a new node id keeps its data

  bool operator==(const VolumeOwner&) const = default;
  [[nodiscard]] bool covered_by(const RemoveVolumes& removal) const {
    return service_id == removal.service_id && slot >= removal.first_slot;
  }
};

[[nodiscard]] Json volume_labels(const VolumeOwner& owner, const std::string& target);

/// What a container created from `body` needs. `image` is the inspection of its image.
[[nodiscard]] std::vector<AnonymousVolume> needed_volumes(const VolumeOwner& owner,
                                                          const std::string& body,
                                                          const Json& image);

/// `body` with these volumes mounted by name. The engine creates those that do not exist.
[[nodiscard]] std::string with_volumes(const VolumeOwner& owner, const std::string& body,
                                       const std::vector<AnonymousVolume>& volumes);

/// What a container has, from its inspection or, less exactly, its entry in the container list.
[[nodiscard]] std::vector<AnonymousVolume> mounted_volumes(const VolumeOwner& owner,
                                                           const Json& container);

}  // namespace kith
