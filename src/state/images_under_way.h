#pragma once

// The target of a move lists in NodeInfo::images which images it is fetching for that move.

#include <string>
#include <string_view>

#include "state/listed_images.h"

namespace kith {

/// Listed in place of the image's own key until the image is there, or a fetch has failed.
[[nodiscard]] inline std::string key_under_way(const std::string& key) {
  return "fetching " + key;
}

/// Whether the host says that it is fetching the spec's image. Agents before 0.6.0 never do.
[[nodiscard]] inline bool fetches_image(std::string_view spec_json, const NodeInfo* info) {
  const auto pin = image_pin_of(spec_json);
  return pin && lists_image(info, key_under_way(pin->key));
}

}  // namespace kith
