#pragma once

// NodeInfo::images

#include <algorithm>

#include "base/hash.h"
#include "state/image_pin.h"
#include "state/records.h"

namespace kith {

/// Short, because a host lists many.
[[nodiscard]] inline uint64_t image_mark(const std::string& key) {
  return stable_hash(key) >> 32;
}

/// Whether the host says that it has the image with that key.
[[nodiscard]] inline bool lists_image(const NodeInfo* info, const std::string& key) {
  return info != nullptr && std::ranges::binary_search(info->images, image_mark(key));
}

/// The name of the spec's image, if the host can fetch it ahead and does not list it yet.
[[nodiscard]] inline std::string awaited_image(std::string_view spec_json, const NodeInfo* info) {
  const auto pin = image_pin_of(spec_json);
  const bool awaited = pin && !pin->pending() && info != nullptr && !lists_image(info, pin->key) &&
                       pin->applies_to(platform_text(info->engine.os, info->engine.architecture));
  return awaited ? pin->name : "";
}

/// The target of a move lists this in place of the image's own key, until the image is there or a
/// fetch has failed.
[[nodiscard]] inline std::string key_under_way(const std::string& key) {
  return "fetching " + key;
}

/// Whether the host says that it is fetching the spec's image. Agents before 0.6.0 never do.
[[nodiscard]] inline bool fetches_image(std::string_view spec_json, const NodeInfo* info) {
  const auto pin = image_pin_of(spec_json);
  return pin && lists_image(info, key_under_way(pin->key));
}

}  // namespace kith
