#pragma once

#include <string_view>

namespace kith {

/// Begins the trouble of a copy that a promotion would show to other users of its host.
constexpr std::string_view kExposedCopy = "other users could read ";

}  // namespace kith
