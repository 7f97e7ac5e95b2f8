#pragma once

#include "copier/copy_host.h"

namespace kith::copier {

/// Performs a PointOrder. `name`: of the replacement, or any other for the same work.
[[nodiscard]] Result<PointAnswer> answer_point_order(CopyHost& host, const std::string& name,
                                                     const PointOrder& order);

}  // namespace kith::copier
