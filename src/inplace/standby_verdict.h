#pragma once

#include "inplace/effects.h"
#include "inplace/orders.h"

namespace kith::inplace {

/// The projects of the unit that could not start on this host, which is its standby.
[[nodiscard]] UnfitProjects standby_verdict(Step& step, const HostUnit& unit,
                                            const std::string& host);

}  // namespace kith::inplace
