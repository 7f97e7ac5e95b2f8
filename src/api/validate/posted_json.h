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

inline void set_default(Json& object, const char* key, Json value) {
  if (!object.contains(key)) object[key] = std::move(value);
}

}  // namespace kith
