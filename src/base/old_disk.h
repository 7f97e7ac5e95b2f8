#pragma once

#include <string_view>

namespace kith {

/// Begins the id of a KeptCopy of earlier content from before the primary had another disk. That
/// data may have been lost and not deleted, so it never expires.
constexpr std::string_view kOldDiskPrefix = "earlier-disk-";

}  // namespace kith
