#pragma once

#include <string>

#include "base/result.h"

namespace kith::volumes {

/// kInvalid if the disk of that folder or file has failed, or is read-only; kTooLarge if it is
/// full. A call blocks while the disk hangs, and later calls for that path then report it. `name`
/// is for the message.
[[nodiscard]] Status probe_folder(const std::string& path, const std::string& name);

}  // namespace kith::volumes
