#pragma once

// Shared by the checks of posted objects.

#include <string>
#include <utility>

#include "api/error.h"
#include "base/json.h"

namespace kith {

/// A refusal in Swarm's form.
[[nodiscard]] inline tl::unexpected<ApiError> invalid(const std::string& words) {
  return refuse(400, "rpc error: code = InvalidArgument desc = " + words);
}

/// Like `member`, with a null value for a missing key.
[[nodiscard]] inline const Json& at(const Json& object, const char* key) {
  static const Json kNull;
  const Json* found = member(object, key);
  return found == nullptr ? kNull : *found;
}

inline void set_default(Json& object, const char* key, Json value) {
  if (!object.contains(key)) object[key] = std::move(value);
}

}  // namespace kith
