#pragma once

#include "base/time_zone.h"

namespace kith {

/// A zone of this host's tzdata. The rules are read once for each process. kInvalid: `name` cannot
/// be a zone's. kNotFound: this host lacks it, until it is installed.
[[nodiscard]] Result<std::shared_ptr<const TimeZone>> host_time_zone(const std::string& name);

}  // namespace kith
