#pragma once

#include <string_view>

namespace kith {

/// Begins the id of a KeptCopy that was a standby whose files no longer matched their digest. No
/// service has written to such a copy.
constexpr std::string_view kDamagedCopyPrefix = "damaged-";

}  // namespace kith
