#pragma once

#include <string_view>

namespace kith {

/// Begins the id of a KeptCopy whose item the owner has deleted on another host. It begins like
/// kReplacedCopyPrefix, so agents before 0.6.0 do not warn of it either.
constexpr std::string_view kDeletedCopyPrefix = "replaced-deleted-";

}  // namespace kith
