#pragma once

// NodeInfo::images

#include <algorithm>

#include "base/hash.h"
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

}  // namespace kith
