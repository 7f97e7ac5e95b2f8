#pragma once

// For headers. Sources that use a value include base/json.h.
#include <nlohmann/json_fwd.hpp>

namespace kith {

/// Keeps the order of keys, so that a stored spec reads back as it was written.
/// Adding a key to an object moves its members, so no reference into it may be held meanwhile.
using Json = nlohmann::ordered_json;

}  // namespace kith
