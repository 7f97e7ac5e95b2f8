#pragma once

#include <span>
#include <string>
#include <vector>

#include "node/context.h"
#include "node/store/homes.h"

namespace kith {

/// Where the services with these specs would run. Adds the homes that it chooses to `homes`.
[[nodiscard]] Result<std::vector<ServicePreview>> preview_services(
    const Context& ctx, std::span<const std::string> specs, const StorageSurvey& survey,
    PlannedHomes& homes);

}  // namespace kith
