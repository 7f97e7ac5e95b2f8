#pragma once

#include <set>
#include <string>

#include "failover/forecast.h"

namespace kith {

/// The forecast as it would be once `services` run where `draft` places them, have written to their
/// storage, and have their first standby copies and images.
[[nodiscard]] Forecasts forecast_draft(const FailoverInput& draft,
                                       const std::set<std::string>& services);

}  // namespace kith
