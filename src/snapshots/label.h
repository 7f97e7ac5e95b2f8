#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/result.h"

namespace kith {

/// `off` or `live` for all mounts of a service, or a list such as `live:/media,off:/cache`. A path
/// of `off` may also be a pattern inside a mount.
constexpr const char* kSnapshotLabel = "io.kith.snapshot";

/// Of the services that share an item, the highest decides.
enum class SnapshotMode : uint8_t { kOff, kLive, kInstant };

struct SnapshotModes {
  SnapshotMode others = SnapshotMode::kInstant;
  std::map<std::string, SnapshotMode> by_target = {};  ///< the path in the container

  [[nodiscard]] SnapshotMode of(const std::string& target) const;
  [[nodiscard]] bool all_off() const { return others == SnapshotMode::kOff && by_target.empty(); }
};
/// From the service's label, or else its containers'.
[[nodiscard]] Result<SnapshotModes> snapshot_modes(std::string_view spec_json);

}  // namespace kith
