#pragma once

#include "base/json.h"

namespace kith {

/// For which kinds of hosts images are made, as their registries say. Without it a service may be
/// placed on a host that can never run it, and stay there with its volume.
class ImagePlatforms {
 public:
  /// `Placement.Platforms` of a service's spec, from the list that an engine gives for a registry's
  /// image; empty: nobody knows.
  [[nodiscard]] static Json of(const Json& platforms);
  /// Both say the same, whatever the order and however often.
  [[nodiscard]] static bool alike(const Json& a, const Json& b);
};

}  // namespace kith
